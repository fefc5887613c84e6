import assert from "node:assert/strict";
import { fileInformation } from "../../../src/protocols/smb/file-information.js";

const indexNumber = (inode: bigint) =>
  fileInformation({ fileId: `${inode.toString(36)}-1a2b3c` }).IndexNumber;

describe("SMB: file ids", () => {
  it("are the whole 64-bit inode number, so that neighbours differ", () => {
    for (const around of [1n, 2n ** 53n, 2n ** 57n, 2n ** 63n, 2n ** 64n - 2n])
      for (const inode of [around - 1n, around, around + 1n]) assert.equal(indexNumber(inode), inode);
  });

  it("are unsigned where the inode number is reported as negative", () => {
    for (const inode of [2n ** 63n, 2n ** 63n + 1n, 2n ** 64n - 1n])
      assert.equal(indexNumber(BigInt.asIntN(64, inode)), inode);
  });
});
