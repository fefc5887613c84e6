/** What programs of that release did with their own types: each line compiled and ran then. */
import assert from "node:assert/strict";
import { type ClientNetwork, connectOver, type Handle, HoldfastError, processRuntime } from "holdfast/client";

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
