import assert from "node:assert/strict";
import { limits } from "../../src/wire/limits.js";
import { services } from "../../src/wire/services.js";

describe("a client's message", () => {
  it("is decoded up to the limit of its fields", () => {
    const method = services.FileService["Lock"] ?? assert.fail();
    const decode = (fields: number) =>
      method.requestDeserialize(
        method.requestSerialize({ elements: Array(fields / 2).fill({ length: 1 }) }),
      ) as unknown;
    decode(limits.messageFieldsMax);
    assert.throws(() => decode(limits.messageFieldsMax + 2), /more than 50000 fields/);
  });
});
