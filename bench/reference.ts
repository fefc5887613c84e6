/** `make bench-reference` */
import { referenceText } from "./reference-job.js";

console.log(await referenceText());
