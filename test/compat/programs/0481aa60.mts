/** What programs of that release did with what it added: `reserve` is only compiled, the rest runs too. */
import assert from "node:assert/strict";
import { ErrorCode, HoldfastError, processRuntime, v1 } from "holdfast/client";
import { MemoryShare, MemoryVfs } from "holdfast/testing";

export async function reserve(share: MemoryVfs): Promise<(number | undefined)[]> {
  const file = await share.open("file", { write: true });
  await file.sparse?.allocate?.({ offset: 0, length: 4096 });
  const { totalInodes, freeInodes } = await share.space();
  return [totalInodes, freeInodes, (await file.stat({ posix: true })).posix?.usedBytes];
}

const full = new HoldfastError(ErrorCode.DISK_FULL, "over quota", { errno: "EDQUOT" });
assert.deepEqual([full.extras.errno, full.toDetail().errno], ["EDQUOT", "EDQUOT"]);

const vfs = new MemoryVfs(new MemoryShare(), "n1");
for (const type of ["fifo", "socket"] as const) {
  await vfs.mknod(type, type);
  assert.equal((await vfs.stat(type, { posix: true }))?.posix?.[type], true);
}

const uids: (number | undefined)[] = [];
const runtime: ReturnType<typeof processRuntime> = { ...processRuntime(), audit: { note: ({ uid }) => void uids.push(uid) } };
runtime.audit?.note({ protocol: "own", user: "nfs:sys", uid: 2001, address: "127.0.0.1", action: "delete", result: "ok" });
assert.deepEqual(uids, [2001]);

const move: v1.IMoveAddressesRequest = { address: "192.0.2.10", to: "n2", dryRun: true };
assert.equal(v1.MoveAddressesRequest.decode(v1.MoveAddressesRequest.encode(move).finish()).to, "n2");
