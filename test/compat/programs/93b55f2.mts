/** What programs of that release did with their own types: each line compiled and ran then. */
import assert from "node:assert/strict";
import { type Handle, type LockGrant, processRuntime } from "holdfast/client";
import { MemoryShare, MemoryVfs, type VfsCase, vfsConformance } from "holdfast/testing";

const range = { offset: 0, length: 1 };
export const take = (handle: Handle): Promise<LockGrant> => handle.lock(range);
export async function tokens(handle: Handle, wanted: boolean): Promise<unknown[]> {
  const { token } = await handle.lock(range);
  const perhaps = wanted ? await handle.lock(range) : null;
  const [first] = await Promise.all([handle.lock(range)]);
  return [token, perhaps?.token, first.token, await handle.lock(range).then((grant) => grant.token)];
}
const grant: Awaited<ReturnType<Handle["lock"]>> = { token: 7 };
const stub: Pick<Handle, "lock"> = { lock: async () => grant };
assert.equal((await stub.lock(range)).token, 7);

export const runtime: ReturnType<typeof processRuntime> = {
  ...processRuntime(),
  meter: { count: () => undefined, gauge: () => undefined, observe: () => undefined, forget: () => undefined },
};

const own: VfsCase = { name: "has room", run: async (vfs) => assert.ok((await vfs.space()).totalBytes > 0) };
const cases: readonly VfsCase[] = [...vfsConformance, own];
for (const { run } of cases) await run(new MemoryVfs(new MemoryShare(), "n1"));
