/** What programs of that release did with their own types: each line compiled and ran then. */
import assert from "node:assert/strict";
import { type ClientNetwork, connectOver, type Handle, HoldfastError, processRuntime } from "holdfast/client";
import { MemoryShare, MemoryVfs, vfsConformance } from "holdfast/testing";

const range = { offset: 0, length: 1 };
export const take = (handle: Handle): Promise<void> => handle.lock(range);
export const takeAll = (handles: Handle[]): Promise<void>[] => handles.map((handle) => handle.lock(range));
export const locker = (handle: Handle): { lock(what: typeof range): Promise<void> } => handle;
export async function takeAndWait(handle: Handle): Promise<void> {
  return await handle.lock(range, { exclusive: false });
}

// A meter of its own, and a network in which nobody answers.
const meter = { count: () => undefined, gauge: () => undefined, observe: () => undefined };
const refuse = () => Promise.reject(new Error("no network"));
const network: ClientNetwork = {
  openFileStream: refuse,
  openCoordinatorStream: refuse,
  openHeartbeat: refuse,
  openWitness: () => assert.fail("nobody asked for a witness"),
};
await assert.rejects(
  connectOver(network, { ...processRuntime(), meter }, { nodes: ["n1:7401"], deadlineMs: 1 }),
  HoldfastError,
);

// A share of its own, with no more than a share had to have.
type Stat = NonNullable<Awaited<ReturnType<MemoryVfs["stat"]>>>;

function statOf({ fileId, directory, size, modifiedMs, createdMs, readOnly, linkCount }: Stat) {
  return { fileId, directory, size, modifiedMs, createdMs, readOnly, linkCount };
}

function fileOf(file: Awaited<ReturnType<MemoryVfs["create"]>>) {
  return {
    read: (offset: number, length: number) => file.read(offset, length),
    write: (offset: number, data: Uint8Array) => file.write(offset, data),
    truncate: (size: number) => file.truncate(size),
    sync: () => file.sync(),
    stat: () => file.stat().then(statOf),
    close: () => file.close(),
  };
}

function ownShare(inner: MemoryVfs) {
  return {
    stat: (path: string) => inner.stat(path).then((stat) => stat && statOf(stat)),
    open: (path: string, options: { readonly write: boolean }) => inner.open(path, options).then(fileOf),
    create: (path: string) => inner.create(path).then(fileOf),
    link: (from: string, to: string) => inner.link(from, to),
    rename: (from: string, to: string) => inner.rename(from, to),
    unlink: (path: string) => inner.unlink(path),
    makeDirectory: (path: string) => inner.makeDirectory(path),
    removeDirectory: (path: string) => inner.removeDirectory(path),
    list: (path: string, after: string, limit: number) => inner.list(path, after, limit),
    syncDirectory: (path: string) => inner.syncDirectory(path),
    setAttributes: (path: string, attributes: { readonly readOnly?: boolean; readonly modifiedMs?: number }) =>
      inner.setAttributes(path, attributes),
    copy: (from: string, to: string) => inner.copy(from, to),
  };
}

for (const { run } of vfsConformance) await run(ownShare(new MemoryVfs(new MemoryShare(), "n1")));
