import assert from "node:assert/strict";
import { access } from "../../../src/wire/access.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { TestClient } from "../../filenode/world.js";
import { client as smbClient } from "../smb/world.js";
import type { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const RH = 3;
const lease = () => ({ key: new Uint8Array(16).fill(9), state: RH, version: 2 });

describe("NFS beside clients with SMB's rules, at another node", () => {
  const at = useNfs();
  let other: TestClient;
  let fh: Buffer;
  beforeEach(async () => {
    other = await TestClient.make(1).open(at.world.nodeOf("n2"));
    fh = await at.a.put("f", "text");
  });
  const lockOf = ({ handle }: v1.IOpenReply) => ({
    lock: { handle: handle ?? null, elements: [{ length: 4, exclusive: true, failImmediately: true }] },
  });

  it("their lock refuses locks and reads", async () => {
    const [mine, theirs] = [await at.a.open("f"), await other.openFile("f")];
    await at.world.until(other.must(lockOf(theirs), { request: other.requestId() }));
    assert.equal(await at.a.statusOn(fh, ops.lock(mine.stateid, { shared: true })), "DENIED");
    assert.equal(await at.a.statusOn(fh, ops.read(mine.stateid)), "LOCKED");
  });

  it("their lock refuses a truncation, and the open that has asked for it can be closed", async () => {
    await at.world.until(other.must(lockOf(await other.openFile("f")), { request: other.requestId() }));
    const mine = await at.a.open("f", { create: "unchecked", size: 0 });
    assert.equal(await at.a.statusOn(fh, ops.setattr({ size: 0 }, mine.stateid)), "LOCKED");
    assert.equal((await at.a.on(fh, ops.getattr)).size, 4);
    await at.a.close(mine);
  });

  it("a lock over NFS refuses their locks, reads and writes", async () => {
    const [mine, theirs] = [await at.a.open("f"), await other.openFile("f")];
    await at.a.on(fh, ops.lock(mine.stateid));
    const handle = theirs.handle ?? null;
    await other.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(theirs), { request: other.requestId() });
    await other.refused(ErrorCode.FILE_LOCK_CONFLICT, { read: { handle, length: 1 } });
    await other.refused(ErrorCode.FILE_LOCK_CONFLICT, { write: { handle, data: Buffer.from("x") } });
  });

  it("share modes hold both ways", async () => {
    const mine = await at.a.open("f");
    const denying = { desiredAccess: access.readData, shareMode: { read: true } };
    await other.refused(ErrorCode.SHARING_VIOLATION, other.openRequest("f", denying), {
      request: other.requestId(),
    });
    await at.a.close(mine);
    await other.openFile("f", denying);
    assert.equal(await at.a.statusOn(fh, ops.open(null)), "SHARE_DENIED");
    assert.equal(await at.a.statusOn(at.a.root, ops.remove("f")), "FILE_OPEN");
  });

  const CHANGES: Readonly<Record<string, [path: string, change: (a: NfsTalker) => Promise<unknown>]>> = {
    write: [
      "f",
      async (a) => {
        const file = await a.open("f");
        await a.write(file, 0, "x");
        await a.close(file);
      },
    ],
    truncation: ["f", (a) => a.on(fh, ops.setattr({ size: 0 }))],
    create: ["", (a) => a.create("g")],
    symlink: ["", (a) => a.on(a.root, ops.symlink("g", "f"))],
    remove: ["", (a) => a.on(a.root, ops.remove("f"))],
  };
  for (const [name, [path, change]] of Object.entries(CHANGES))
    it(`a ${name} breaks their lease, and is reported to watches`, async () => {
      const changed: string[] = [];
      const opening = { desiredAccess: access.readData, disposition: v1.Disposition.OPEN, lease: lease() };
      assert.equal((await other.openFile(path, opening)).lease?.state, RH);
      at.world.nodeOf("n1").node.onChange((each) => void changed.push(each?.path ?? ""));
      await change(at.a);
      await at.a.status();
      assert.deepEqual(
        other.notices.map(({ leaseBreak }) => leaseBreak?.breakTo),
        [0],
      );
      assert.notDeepEqual(changed, []);
    });

  it("an SMB client opens what was made over NFS, in any letter case, and no symbolic link", async () => {
    const { a, world } = at;
    await a.on(a.root, ops.symlink("l", "f"));
    const smb = await world.until(smbClient(world.smbAt("n3")));
    assert.equal((await world.until(smb.create("F", { disposition: 1 }))).status, 0);
    assert.notEqual((await world.until(smb.create("l", { disposition: 1 }))).status, 0);
  });
});
