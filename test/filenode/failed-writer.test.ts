import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { assertWaits, earlyWorld, PLAIN } from "./early-world.js";
import { quiet } from "./world.js";

const WRITER = { ...PLAIN, desiredAccess: access.readData | access.writeData };

describe("a handle whose write has failed because its file cannot be opened", () => {
  let w: Awaited<ReturnType<typeof earlyWorld>>;
  beforeEach(async () => {
    w = await earlyWorld();
    await (await w.n1.vfs.create("f")).close();
  });

  /** Alice's write fails. Returns Bob's handle, at the other node. */
  async function failToWrite(path: string, spoil: () => unknown): Promise<v1.IHandleId | null> {
    const { handle = null } = await w.bob.openFile(path, WRITER);
    const hers = await w.alice.openFile(path, WRITER);
    await spoil();
    await assert.rejects(w.alice.write(hers, 0, "text"));
    return handle;
  }
  const truncate = (handle: v1.IHandleId | null) =>
    w.bob.ask({ setInfo: { handle, endOfFile: 5 } }, { request: w.bob.requestId() });
  const atOnce = async (call: Promise<v1.IFileResponse>) => {
    const response = await Promise.race([call, quiet()]);
    return response ? ErrorCode[response.error?.code ?? 0] : "it waits";
  };
  const failOpens = (code: ErrorCode) => () => {
    w.n1.vfs.open = () => Promise.reject(new HoldfastError(code, "planted"));
  };

  it("does not hold up a truncate of a directory at another node", async () => {
    await w.n1.vfs.makeDirectory("d");
    assert.equal(await atOnce(truncate(await failToWrite("d", () => {}))), "FILE_IS_A_DIRECTORY");
  });

  for (const code of [
    ErrorCode.OBJECT_NAME_NOT_FOUND,
    ErrorCode.OBJECT_PATH_NOT_FOUND,
    ErrorCode.ACCESS_DENIED,
  ])
    it(`nor of a file, after ${ErrorCode[code]}`, async () => {
      assert.equal(await atOnce(truncate(await failToWrite("f", failOpens(code)))), ErrorCode[0]);
      assert.equal((await w.n2.vfs.stat("f"))?.size, 5);
    });

  it("does while the storage is unavailable", async () => {
    await assertWaits(truncate(await failToWrite("f", failOpens(ErrorCode.SHARE_UNAVAILABLE))));
  });
});
