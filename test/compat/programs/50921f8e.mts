/** What programs of that release did with what it added: `quotaOf` is only compiled, the rest runs too. */
import assert from "node:assert/strict";
import { processRuntime, v1 } from "holdfast/client";
import type { VfsCase } from "holdfast/testing";

export async function quotaOf(vfs: Parameters<VfsCase["run"]>[0]): Promise<(number | undefined)[]> {
  const { totalBytes } = await vfs.space("home/anna");
  return [totalBytes, (await vfs.stat("home/anna/link"))?.link?.owners?.[0]];
}

const marks: (boolean | undefined)[] = [];
const runtime: ReturnType<typeof processRuntime> = { ...processRuntime(), audit: { note: ({ asOperator }) => void marks.push(asOperator) } };
runtime.audit?.note({ protocol: "own", user: "cert:admin", asOperator: true, address: "127.0.0.1", action: "delete", result: "ok" });
assert.deepEqual(marks, [true]);

const owners: v1.ILookUpOwnersReply = { users: [{ name: "anna", id: 2001, gid: 100 }] };
assert.equal(v1.LookUpOwnersReply.decode(v1.LookUpOwnersReply.encode(owners).finish()).users[0]?.id, 2001);

// Root's uid differs from none.
const uidOf = (handle: v1.IHandleRecord) => v1.HandleRecord.decode(v1.HandleRecord.encode(handle).finish()).uid ?? null;
assert.deepEqual([uidOf({ uid: 0 }), uidOf({})], [0, null]);
