import { dieAfterEveryChange } from "./every-change.js";
import { inPlace, operations } from "./operations.js";

describe("an effect whose owner dies after any change on the storage, and whose heir does", () => {
  dieAfterEveryChange([...operations, ...inPlace]);
});
