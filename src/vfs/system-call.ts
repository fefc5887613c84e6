import { KernelGate } from "./kernel-gate.js";

/** A function of the system, as `koffi` gives it. */
interface SystemFunction {
  async(...args: unknown[]): void;
}

/** `koffi` rejects more than 256 calls of a process at once. This is still more than the pool has threads. */
const AT_ONCE_MAX = 128;

const gate = new KernelGate(AT_ONCE_MAX);

/** Calls it on a thread of the pool, and resolves with its result. */
export function callLater(call: SystemFunction, ...args: unknown[]): Promise<number> {
  return gate.run(
    () => {},
    () =>
      new Promise((resolve, reject) => {
        call.async(...args, (error: Error | null, result: number | bigint) =>
          error ? reject(error) : resolve(Number(result)),
        );
      }),
  );
}
