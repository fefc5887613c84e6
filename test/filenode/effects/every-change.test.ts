import { repeats } from "../../soak.js";
import { dieAfterEveryChange } from "./every-change.js";
import { inPlace, operations } from "./operations.js";

describe("an effect whose owner dies after any change on the storage, and whose heir does", () => {
  dieAfterEveryChange([...operations, ...inPlace], repeats(2, 8));
});

describe("the same where each node works in a directory of its own", () => {
  dieAfterEveryChange(operations, 1, true);
});
