import assert from "node:assert/strict";
import { plain } from "../../src/admin/endpoint.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";

describe("the error of a node that cannot be reached", () => {
  const said = (lastError: string) => {
    const message = `No connection established. Last error: ${lastError}. Resolution note: `;
    return plain(new HoldfastError(ErrorCode.NOT_READY, message, { cause: new Error(message) })).message;
  };

  it("is short, also where the transport knows no cause", () => {
    assert.equal(said("connect ECONNREFUSED 127.0.0.1:7401"), "connection refused");
    assert.equal(said("null"), "no connection");
  });
});
