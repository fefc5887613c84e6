import assert from "node:assert/strict";
import type { VfsFile } from "../../src/vfs/api.js";
import { KernelGate } from "../../src/vfs/kernel-gate.js";
import type * as Pipes from "../../src/filenode/files/write-pipe.js";
import { WritePipe } from "../../src/filenode/files/write-pipe.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { rejects } from "../../src/testing/vfs-conformance.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { BugName } from "../mutants/all.js";
import { planted } from "../mutants/planted.js";

/** A pipe over a file in memory whose syncs wait until they are let go. */
async function setup(
  options: { leaseHeld?: () => boolean; faults?: MemoryFaults } = {},
  Pipe: typeof WritePipe = WritePipe,
) {
  const share = new MemoryShare();
  const calls: string[] = [];
  const syncs: (() => void)[] = [];
  const vfs = new MemoryVfs(share, "n1", async (operation, path, phase) => {
    await options.faults?.(operation, path, phase);
    if (phase !== "before") return;
    if (operation === "write" || operation === "sync") calls.push(operation);
    if (operation === "sync") await new Promise<void>((resolve) => syncs.push(resolve));
  });
  const file: VfsFile = await vfs.create("f");
  const pipe = new Pipe({
    gate: new KernelGate(4),
    file: () => Promise.resolve(file),
    admit: () => {
      if (options.leaseHeld?.() === false) throw new HoldfastError(ErrorCode.LEASE_LOST, "no lease");
    },
    admitBatch() {},
    writesPerSyncMax: 32,
    writeThrough: true,
  });
  return { share, calls, syncs, file, pipe };
}

async function pipeWith(bug: BugName): Promise<typeof WritePipe> {
  const pipes = import.meta.resolve("../../src/filenode/files/write-pipe.js");
  return (await planted<typeof Pipes>(bug, pipes)).WritePipe;
}

/** Lets everything that can run do so. */
const settle = () => new Promise<void>((resolve) => setImmediate(resolve));
const data = (text: string) => new TextEncoder().encode(text);

describe("the writes of a handle", () => {
  it("are answered only after a sync", async () => {
    const { pipe, syncs } = await setup();
    let responded = false;
    const write = pipe.write(0, data("a")).then(() => {
      responded = true;
    });
    await settle();
    assert.equal(responded, false);
    syncs.shift()?.();
    await write;
  });

  it("would be answered too early by the planted bug replyBeforeSync", async () => {
    const { pipe, syncs } = await setup({}, await pipeWith("replyBeforeSync"));
    await pipe.write(0, data("a"));
    assert.equal(syncs.length, 0);
  });

  it("collect while a sync runs, and share the next one, in order", async () => {
    const { pipe, calls, syncs, file } = await setup();
    const writes = [pipe.write(0, data("aaa"))];
    await settle();
    writes.push(pipe.write(0, data("bb")), pipe.write(1, data("c")));
    await settle();
    assert.deepEqual(calls, ["write", "sync"]);
    syncs.shift()?.();
    await settle();
    assert.deepEqual(calls, ["write", "sync", "write", "write", "sync"]);
    syncs.shift()?.();
    await Promise.all(writes);
    assert.equal(new TextDecoder().decode(await file.read(0, 9)), "bca");
  });

  it("that are small and follow on each other go to the kernel as one", async () => {
    const { pipe, calls, syncs, file } = await setup();
    const writes = [pipe.write(0, data("-"))];
    await settle();
    writes.push(pipe.write(0, data("ab")), pipe.write(2, data("cd")), pipe.write(4, data("e")));
    writes.push(pipe.write(3, data("X")), pipe.write(4, new Uint8Array(256 * 1024).fill(0x59)));
    syncs.shift()?.();
    await settle();
    assert.deepEqual(calls.slice(2), ["write", "write", "write", "sync"]);
    syncs.shift()?.();
    await Promise.all(writes);
    assert.equal(new TextDecoder().decode(await file.read(0, 6)), "abcXYY");
  });

  it("that find no room together are tried alone, and each hears of its own end", async () => {
    const { pipe, syncs, file } = await setup();
    const write = file.write.bind(file);
    file.write = async (offset, bytes) => {
      await write(offset, bytes.subarray(0, 3 - offset));
      if (offset + bytes.length > 3) throw new HoldfastError(ErrorCode.DISK_FULL, "injected");
    };
    const fitting = [pipe.write(0, data("a")), pipe.write(1, data("bc"))];
    const beyond = rejects(ErrorCode.DISK_FULL, pipe.write(3, data("d")));
    for (const _ of fitting) await settle().then(() => syncs.shift()?.());
    await Promise.all([...fitting, beyond]);
    assert.equal(new TextDecoder().decode(await file.read(0, 9)), "abc");
  });

  it("that wait are turned away when the lease goes; what is in the kernel is not recalled", async () => {
    let held = true;
    const { pipe, syncs, file } = await setup({ leaseHeld: () => held });
    const first = pipe.write(0, data("first"));
    await settle();
    const late = pipe.write(0, data("later"));
    held = false;
    syncs.shift()?.();
    await first;
    await rejects(ErrorCode.LEASE_LOST, late);
    assert.equal(new TextDecoder().decode(await file.read(0, 9)), "first");
  });

  it("would land after the lease with the planted bug lateWriteAfterTakeover", async () => {
    let held = true;
    const Pipe = await pipeWith("lateWriteAfterTakeover");
    const { pipe, syncs, file } = await setup({ leaseHeld: () => held }, Pipe);
    const first = pipe.write(0, data("first"));
    await settle();
    const late = pipe.write(0, data("later"));
    held = false;
    syncs.shift()?.();
    await first;
    await settle();
    syncs.shift()?.();
    await late;
    assert.equal(new TextDecoder().decode(await file.read(0, 9)), "later");
  });

  it("fail one by one on a full disk, and all together on a broken one", async () => {
    let fault: ErrorCode | null = ErrorCode.DISK_FULL;
    const faults: MemoryFaults = (operation, _path, phase) => {
      if (operation !== "write" || phase !== "before" || fault === null) return;
      const code = fault;
      if (code === ErrorCode.DISK_FULL) fault = null;
      throw new HoldfastError(code, "injected");
    };
    const { pipe, syncs } = await setup({ faults });
    const full = pipe.write(0, data("a"));
    await rejects(ErrorCode.DISK_FULL, full);
    const fine = pipe.write(0, data("b"));
    await settle();
    syncs.shift()?.();
    await fine;
    fault = ErrorCode.STORAGE_FAILED;
    const broken = [pipe.write(0, data("c")), pipe.write(1, data("d"))];
    for (const write of broken) await rejects(ErrorCode.STORAGE_FAILED, write);
  });
});

describe("the kernel gate", () => {
  it("lets only so many in, and asks for admission at the moment of entry", async () => {
    const gate = new KernelGate(2);
    const leave: (() => void)[] = [];
    let admitted = true;
    const enter = () =>
      gate.run(
        () => {
          if (!admitted) throw new HoldfastError(ErrorCode.LEASE_LOST, "no lease");
        },
        () => new Promise<void>((resolve) => leave.push(resolve)),
      );
    const runs = [enter(), enter(), enter()];
    await settle();
    assert.equal(leave.length, 2);
    admitted = false;
    leave.shift()?.();
    await runs[0];
    await rejects(ErrorCode.LEASE_LOST, runs[2] as Promise<void>);
    leave.shift()?.();
    await runs[1];
    assert.equal(gate.busy, 0);
  });
});
