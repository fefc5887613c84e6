import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { earlyWorld } from "./early-world.js";

const share = "demo";
const content = Buffer.from("new");
const put = (path: string, more: v1.IPutRequest = {}) => ({
  put: { share, path, content, size: 3, ...more },
});

describe("a request with the replay flag", () => {
  let w: Awaited<ReturnType<typeof earlyWorld>>;
  let handle: v1.IHandleId | null;

  beforeEach(async () => {
    w = await earlyWorld();
    for (const path of ["kept", "writable", "source"]) await (await w.n1.vfs.create(path)).close();
    await w.n1.vfs.setAttributes("kept", { readOnly: true });
    await w.n1.vfs.makeDirectory("directory");
    ({ handle = null } = await w.alice.openFile("open"));
  });

  const onto = (targetPath: string) => ({ targetPath, replace: true });
  const REJECTED: Record<string, [ErrorCode, () => v1.IFileRequest]> = {
    "a rename onto a read-only file": [
      ErrorCode.ACCESS_DENIED,
      () => ({ rename: { handle, ...onto("kept") } }),
    ],
    "a rename by path onto it": [
      ErrorCode.ACCESS_DENIED,
      () => ({ rename: { share, path: "source", ...onto("kept") } }),
    ],
    "a link onto it": [ErrorCode.ACCESS_DENIED, () => ({ link: { handle, ...onto("kept") } })],
    "a put onto it": [ErrorCode.ACCESS_DENIED, () => put("kept")],
    "a put onto a directory": [ErrorCode.FILE_IS_A_DIRECTORY, () => put("directory")],
    "a put of a new file only": [ErrorCode.OBJECT_NAME_COLLISION, () => put("writable", { onlyNew: true })],
    "a put instead of another version": [
      ErrorCode.PRECONDITION_FAILED,
      () => put("writable", { insteadOf: "other" }),
    ],
  };

  for (const [name, [code, request]] of Object.entries(REJECTED))
    it(`whose first attempt never arrived is checked: ${name}`, async () => {
      const targets = () => Promise.all(["kept", "writable", "directory"].map((path) => w.n1.vfs.stat(path)));
      const before = await targets();
      await w.alice.refused(code, request(), { replay: true, request: w.alice.requestId() });
      await w.alice.refused(code, request(), { replay: true });
      assert.deepEqual(await targets(), before);
    });

  it("whose first attempt was done gets its response, although the checks would reject it now", async () => {
    const instead = { insteadOf: (await w.n1.vfs.stat("writable"))?.fileId ?? "" };
    for (const asked of [
      put("new", { onlyNew: true }),
      put("writable", instead),
      { link: { handle, ...onto("source") } },
    ]) {
      const request = w.alice.requestId();
      await w.alice.must(asked, { request });
      await w.n1.vfs.unlink("source");
      await (await w.n1.vfs.create("source")).close();
      if ("link" in asked) await w.n1.vfs.setAttributes("source", { readOnly: true });
      await w.alice.must(asked, { replay: true, request });
    }
  });
});
