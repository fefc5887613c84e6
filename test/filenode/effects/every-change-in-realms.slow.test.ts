import { repeats } from "../../soak.js";
import { dieAfterEveryChange } from "./every-change.js";
import { inQuotas } from "./in-realms.js";

describe("an effect in a directory with a quota whose owner dies after any change, and whose heir does", () => {
  dieAfterEveryChange(inQuotas, repeats(1, 8));
});
