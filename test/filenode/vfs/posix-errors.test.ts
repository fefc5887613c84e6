import assert from "node:assert/strict";
import { constants } from "node:os";
import { getSystemErrorName } from "node:util";
import { isFull } from "../../../src/storage/journal/files.js";
import { fileError } from "../../../src/vfs/posix-errors.js";

describe("what the storage refuses", () => {
  for (const name of ["ENOSPC", "EDQUOT"] as const)
    it(`is a full disk at ${name}, whatever Node calls it`, () => {
      const errno = -constants.errno[name];
      const error = Object.assign(new Error("write"), { errno, code: getSystemErrorName(errno) });
      assert.ok(isFull(error));
      assert.equal(fileError(error, "write f").codeName, "DISK_FULL");
    });
});
