import { constants } from "node:os";
import { getSystemErrorName } from "node:util";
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

/** Runs on a thread of the pool. Returns the call's result, or minus the errno. */
export type SystemCall = (...args: unknown[]) => Promise<number>;

/** A function of the C library. Rejects without `koffi`, or if there is none of that name. */
export async function systemCall(name: string, result: string, types: string[]): Promise<SystemCall> {
  const { default: koffi } = await import("koffi");
  const call = koffi.load(null).func(name, result, types);
  // errno is valid only inside koffi's callback.
  const async = (...args: unknown[]) => {
    const done = args.pop() as (error: Error | null, result: number) => void;
    call.async(...args, (error: Error | null, value: number) =>
      done(error, value < 0 ? -koffi.errno() : value),
    );
  };
  return (...args) => callLater({ async }, ...args);
}

/** Throws a negative result as node:fs would. */
export function checked(result: number, call: string): number {
  if (result >= 0) return result;
  // ENOTSUP has the same number, and only this name maps to NOT_SUPPORTED.
  const code = result === -constants.errno.EOPNOTSUPP ? "EOPNOTSUPP" : getSystemErrorName(result);
  throw Object.assign(new Error(`${code}: ${call}`), { code, errno: result });
}
