import { readFileSync } from "node:fs";
import type { v1 } from "../../../src/wire/index.js";

const CONTRACT = new URL("../../../../proto/holdfast/v1/files.proto", import.meta.url);

/** The requests that change neither a file nor the state. Any other has to be made by a client of the lean world. */
const READS = [
  ...["read", "stat", "list", "ping", "resolve", "pauseReport", "space", "fetch", "ranges", "lookup"],
  ...["testLock", "locate", "handleState"],
];
/** These pass the file node by, and holders.ts checks them. */
const OF_NAMED_LOCKS = ["acquireNamedLock", "releaseNamedLock", "renewNamedLocks", "observeNamedLock"];

/** The bodies of `FileRequest` in this text of files.proto that change something. */
export function changingCalls(contract = readFileSync(CONTRACT, "utf8")): string[] {
  const [, bodies = ""] = /^message FileRequest \{.*?oneof body \{(.*?)\}/ms.exec(contract) ?? [];
  return [...bodies.matchAll(/\w+ (\w+) = \d+;/g)]
    .map(([, field = ""]) => field.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()))
    .filter((call) => !READS.includes(call) && !OF_NAMED_LOCKS.includes(call));
}

const CHANGING_CALLS = changingCalls();

/** Undefined for a request that changes nothing. */
export function changeOf(request: v1.IFileRequest): string | undefined {
  return CHANGING_CALLS.find((call) => request[call as keyof v1.IFileRequest]);
}

export function situationOf(call: string): string {
  return `call succeeded: ${call}`;
}

export const CALL_SITUATIONS = CHANGING_CALLS.map(situationOf);

/** True for a unary RPC that does what a body of `FileRequest` does. */
export function isCallOfStream(rpc: string): boolean {
  return [...CHANGING_CALLS, ...READS].some((call) => call.toLowerCase() === rpc.toLowerCase());
}
