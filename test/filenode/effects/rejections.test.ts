import assert from "node:assert/strict";
import { cleanEffect, performEffect, resolveEffect } from "./by-temporary-names.js";
import { sessionOfStaged } from "../../../src/vfs/names.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { type MemoryOperation, MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { Attribute } from "../../../src/wire/attributes.js";
import { v1 } from "../../../src/wire/index.js";
import { withRealms } from "../realms.js";
import { inQuotas } from "./in-realms.js";
import { build, hiddenNames, type Operation, operations, readTree } from "./operations.js";

const READS: ReadonlySet<MemoryOperation> = new Set(["stat", "open", "read", "list"]);

/** What a server answers to the repeat of something that it has done, whose first response was lost (rename(2), BUGS). */
const AFTER_THE_DEED: Partial<Record<MemoryOperation, ErrorCode>> = {
  create: ErrorCode.OBJECT_NAME_COLLISION,
  link: ErrorCode.OBJECT_NAME_COLLISION,
  makeDirectory: ErrorCode.OBJECT_NAME_COLLISION,
  rename: ErrorCode.OBJECT_NAME_NOT_FOUND,
  unlink: ErrorCode.OBJECT_NAME_NOT_FOUND,
  removeDirectory: ErrorCode.OBJECT_NAME_NOT_FOUND,
};

/** How storage rejects one change: before it is done, or after it, when the response got lost. */
interface Rejection {
  readonly name: string;
  readonly phase: "before" | "after";
  readonly code: (operation: MemoryOperation) => ErrorCode | undefined;
  /** From the n-th change on all are rejected, not that one alone. */
  readonly lasting: boolean;
}

const REJECTIONS: readonly Rejection[] = [
  { name: "no room, once", phase: "before", code: () => ErrorCode.DISK_FULL, lasting: false },
  { name: "no right, once", phase: "before", code: () => ErrorCode.ACCESS_DENIED, lasting: false },
  { name: "an I/O error, once", phase: "before", code: () => ErrorCode.STORAGE_FAILED, lasting: false },
  { name: "a lost answer", phase: "after", code: (operation) => AFTER_THE_DEED[operation], lasting: false },
];

/** Runs an operation whose n-th change on the storage is rejected; answers whether there was one. */
async function rejectedAt(operation: Operation, rejection: Rejection, n: number): Promise<boolean> {
  const share = new MemoryShare(() => 1_700_000_000_000);
  const calm = new MemoryVfs(share, "n1");
  await build(calm, operation.before);
  const record = { ...(await operation.record(calm)), id: 7 };
  const data = operation.data === undefined ? undefined : new TextEncoder().encode(operation.data);
  let changes = 0;
  let rejected = "";
  const rejecting = new MemoryVfs(share, "n1", (what, path, phase) => {
    if (READS.has(what) || phase !== rejection.phase || ++changes !== n) return;
    rejected = `${what} ${path}`;
    const code = rejection.code(what);
    if (code !== undefined) throw new HoldfastError(code, `${rejected}: refused`);
  });
  const vfs = withRealms(rejecting);
  const where = () => `${operation.name}: ${rejection.name} at change ${n}, ${rejected}`;
  let told = await codeOf(performEffect(vfs, record, data));
  // Told as unknown: whoever looks later finds out.
  if (told === ErrorCode.STORAGE_FAILED || told === ErrorCode.OUTCOME_UNKNOWN)
    told = await codeOf(resolveEffect(vfs, record));
  await cleanEffect(calm, 7, record);
  assert.deepEqual(await readTree(calm), told === null ? operation.after : operation.before, where());
  assert.deepEqual(leftovers(share), [], where());
  for (const path of operation.readOnly ?? [])
    assert.equal((await calm.stat(path))?.readOnly ?? false, told === null, where());
  return rejected !== "";
}

async function codeOf(run: Promise<unknown>): Promise<ErrorCode | null> {
  try {
    await run;
    return null;
  } catch (error) {
    assert.ok(error instanceof HoldfastError, String(error));
    return error.code;
  }
}

function leftovers(share: MemoryShare): readonly string[] {
  // Content that found no place stays staged: its client may try again, and it goes with the session.
  return hiddenNames(share).filter((path) => path.split("/").every((name) => sessionOfStaged(name) === null));
}

describe("an effect of which the storage refuses a step", () => {
  for (const rejection of REJECTIONS)
    for (const operation of [...operations, ...inQuotas])
      it(`${operation.name}, ${rejection.name}: is done, or leaves nothing behind`, async () => {
        let rejections = 0;
        for (let n = 1; await rejectedAt(operation, rejection, n); n++) rejections++;
        assert.ok(rejections > 0, "nothing was refused");
      });
});

it("the first mark of a file is taken off again when the storage refuses after setting it", async () => {
  let changes = 0;
  const vfs = new MemoryVfs(new MemoryShare(() => 1_700_000_000_000), "n1", (what, _path, phase) => {
    if (what === "setAttributes" && phase === "after" && ++changes === 1)
      throw new HoldfastError(ErrorCode.DISK_FULL, "refused");
  });
  await build(vfs, { f: "content" });
  const record = {
    id: 7,
    kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES,
    path: "f",
    fileId: (await vfs.stat("f"))?.fileId ?? "",
    description: v1.SetInfoRequest.encode({ attributes: Attribute.HIDDEN }).finish(),
  };
  assert.equal(await codeOf(performEffect(vfs, record)), ErrorCode.DISK_FULL);
  assert.equal((await vfs.stat("f"))?.marks ?? 0, 0);
});
