/** What programs of that release did with what it added: each line compiled and ran then. */
import assert from "node:assert/strict";
import { type Handle, processRuntime, type Session } from "holdfast/client";
import { MemoryShare, MemoryVfs, vfsConformance } from "holdfast/testing";

const DACL = 4;
export async function copyAcl(session: Session, from: string, to: Handle): Promise<unknown[]> {
  await to.setSecurityDescriptor(await session.securityDescriptor(from), DACL);
  return (await session.lookUpAccounts(["user:anna"])).map(({ sid }) => sid);
}
export const take = (handle: Handle): Promise<void> => handle.lock<void>({ offset: 0, length: 1 });

type Runtime = ReturnType<typeof processRuntime>;
const results: ("ok" | "refused" | "failed" | "unknown")[] = [];
const runtime: Runtime = { ...processRuntime(), audit: { note: ({ result }) => void results.push(result) } };
runtime.audit?.note({ protocol: "own", user: "user:anna", address: "127.0.0.1", action: "open", result: "ok" });
runtime.meter.forget?.("own", {});
assert.deepEqual(results, ["ok"]);

const share = new MemoryShare();
const vfs = new MemoryVfs(share, "n1");
const descriptor = Uint8Array.of(1, 0, 4, 128);
// An inode that the program builds itself, with the fields of that release.
share.setName(share.root, "own", {
  fileId: "1000",
  names: null,
  data: Uint8Array.of(7),
  durable: Uint8Array.of(7),
  unsynced: [],
  readOnly: false,
  marks: 0,
  archived: false,
  descriptor: undefined,
  mode: 0o644,
  modifiedMs: 0,
  modifiedTicks: 0,
  createdMs: 0,
  createdTicks: 0,
  links: 1,
});
await vfs.setAttributes("own", { descriptor, archived: true });
assert.deepEqual(await vfs.descriptor("own"), descriptor);
assert.equal((await vfs.stat("own"))?.archived, true);
for (const { run } of vfsConformance) await run(new MemoryVfs(new MemoryShare(), "n1"));
