import assert from "node:assert/strict";
import { statusOf } from "../../src/protocols/webdav/errors.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";

describe("a denial over WebDAV", () => {
  const status = (message: string) => statusOf(new HoldfastError(ErrorCode.ACCESS_DENIED, message));

  it("is 423 where the state says that a file is in use", () => {
    for (const message of [
      "demo:a/b is open",
      "demo:a: files below are open",
      "demo:a is marked for deletion",
    ])
      assert.equal(status(message), 423, message);
  });

  it("is 403 for a lack of rights, whatever the file is called", () => {
    for (const name of [
      "the shop is open",
      "a:b is open",
      "x: files below are open",
      "it is marked for deletion",
    ])
      for (const message of [
        `uid 1000 may not search /${name}`,
        `demo:${name}: the handle has no right to delete`,
      ])
        assert.equal(status(message), 403, message);
  });
});
