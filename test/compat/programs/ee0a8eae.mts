/** What programs of that release did with what it added: `inspect` is only compiled, the rest runs too. */
import assert from "node:assert/strict";
import { type Handle, processRuntime } from "holdfast/client";

export async function inspect(directory: Handle): Promise<[unknown[], Uint8Array]> {
  const names = [];
  for await (const { name } of directory.list({ deadlineMs: 1_000 })) names.push(name);
  return [names, await directory.securityDescriptor()];
}

const below: string[] = [];
const runtime: ReturnType<typeof processRuntime> = {
  ...processRuntime(),
  audit: { note: () => {}, noteBelow: (_entry, paths) => void below.push(...paths) },
};
const entry = { protocol: "own", user: "user:anna", address: "127.0.0.1", action: "delete", result: "ok" } as const;
runtime.audit?.noteBelow?.(entry, ["a", "b"]);
assert.deepEqual(below, ["a", "b"]);
