/** The thread of the clients, whose own promises and allocations are thus not counted. One request is in flight at a time. */
import assert from "node:assert/strict";
import { readlinkSync } from "node:fs";
import { basename } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { readBitmap } from "../../src/protocols/nfs/attributes.js";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { NfsTalker, overTcp } from "../../test/protocols/nfs/client.js";
import * as ops from "../../test/protocols/nfs/operations.js";
import { WindowsClient } from "../files/windows-client.js";
import type { Batch, Operation, Ports } from "./node.js";

const DATA = Buffer.alloc(4096, "x");
const FILE_SYNC4 = 2;
/** The slot of the measured compounds. The client's own calls take the first. */
const SLOT = 1;

/** What Linux 6.1 asks for to fill an inode. */
const getInode = ops.op(
  "GETATTR",
  (to) => to.u32(2).u32(0x0010011a).u32(0x00b0a23a),
  (from) => [readBitmap(from), from.opaque()],
);
const writeThrough = (id: Buffer) =>
  ops.op(
    "WRITE",
    (to) => to.fixed(id).u64(0).u32(FILE_SYNC4).opaque(DATA),
    (from) => from.fixed(16),
  );

const ports = workerData as Ports;
const nfs = await new NfsTalker(() => overTcp(ports.nfs)).mount();
await nfs.must(ops.reclaimComplete);
const directory = await nfs.mkdir("nfs");
const locked = await nfs.create("locked", directory);
const filehandles: Buffer[] = [];
let sequenceId = 0;

/** Linux has the response cached if the compound changes something. */
async function compound<List extends ops.Operation[]>(isCached: boolean, ...operations: List) {
  const sequence = ops.sequence(nfs.sessionId, SLOT, ++sequenceId, isCached);
  const { status, results } = await nfs.send([sequence, ...operations]);
  assert.equal(status, "OK");
  return results.slice(1) as { [I in keyof List]: ReturnType<List[I]["read"]> };
}

const close = (fh: Buffer, id: Buffer) => compound(true, ops.putfh(fh), ops.sizeAndTimes, ops.close(id));

const place = { host: "127.0.0.1", port: ports.smb, share: "demo", user: "anna", password: PASSWORD };
const smb = await WindowsClient.connect(place);
await smb.makeDirectory("smb");

/** Each gets the number of its file. */
const SCRIPTS: Readonly<Record<Operation, (n: number) => Promise<unknown>>> = {
  async "NFS create"(n) {
    const open = ops.open(`${n}`, { access: ops.WRITE, create: "guarded", mode: 0o644 });
    const [, { stateid }, fh] = await compound(
      true,
      ops.putfh(directory),
      open,
      ops.getfh,
      ops.accessOf,
      getInode,
    );
    filehandles[n] = fh;
    await compound(true, ops.putfh(fh), writeThrough(stateid), ops.sizeAndTimes);
    await close(fh, stateid);
  },
  async "NFS read"(n) {
    const fh = filehandles[n] as Buffer;
    const open = ops.open(null, { access: ops.READ });
    const [, { stateid }] = await compound(true, ops.putfh(fh), open, ops.accessOf, getInode);
    const [, { data }] = await compound(false, ops.putfh(fh), ops.read(stateid));
    assert.ok(data.equals(DATA));
    await close(fh, stateid);
  },
  "NFS rename": (n) => compound(true, ...nfs.renaming(directory, `${n}`, directory, `${n}.old`)),
  async "NFS delete"(n) {
    // The rename has made Linux doubt the file's attributes.
    await compound(false, ops.putfh(filehandles[n] as Buffer), getInode);
    await compound(true, ops.putfh(directory), ops.remove(`${n}.old`));
  },
  async "NFS lock"(n) {
    const file = ops.putfh(locked.fh);
    const [, held] = await compound(true, file, ops.lock(locked.stateid, { lockOwner: `${n % 4}` }));
    const [, released] = await compound(true, file, ops.unlock(held));
    await compound(false, ops.freeStateid(released));
  },
  "SMB create": (n) => smb.createFile(`smb\\${n}`, DATA),
  "SMB read": (n) => smb.readFile(`smb\\${n}`, DATA.length),
  "SMB rename": (n) => smb.rename(`smb\\${n}`, `smb\\${n}.old`),
  "SMB delete": (n) => smb.delete(`smb\\${n}.old`),
};

async function run({ operation, first, files }: Batch): Promise<void> {
  for (let n = first; n < first + files; n++) await SCRIPTS[operation](n);
  parentPort?.postMessage(null);
}

parentPort?.on("message", (batch: Batch) => void run(batch));
parentPort?.postMessage(basename(readlinkSync("/proc/thread-self")));
