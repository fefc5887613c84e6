import { appendFileSync, truncateSync, utimesSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage, type OutgoingHttpHeaders } from "node:http";

/** More than sockets and reading ahead take: a download that nobody reads is not over. */
export const SIZE = 32 * 1024 * 1024;
export const OLD = Buffer.alloc(SIZE, "the old");

/** Files that were written lately are read in another way. */
export const AGES = ["fresh", "old"] as const;

export function makeFile(path: string, age: (typeof AGES)[number]): void {
  writeFileSync(path, OLD);
  // Ahead: it stays fresh however slow the machine is.
  const time = new Date(Date.now() + (age === "old" ? -3_600_000 : 3_600_000));
  utimesSync(path, time, time);
}

export const overwrite = (path: string, size = SIZE) =>
  writeFileSync(path, Buffer.alloc(size, "new"), { flag: "r+" });

export const append = (path: string) => appendFileSync(path, "one more line");

/** After each of these, what was read before does not go with the rest. */
export const CHANGES: readonly ((path: string) => void)[] = [
  overwrite,
  (path) => overwrite(path, SIZE + 1_000),
  (path) => truncateSync(path, 10),
];

/** A GET whose body is not read yet. On a new connection: one that has carried much has large buffers. */
export function begin(url: string | URL, headers: OutgoingHttpHeaders): Promise<IncomingMessage> {
  return new Promise(
    (resolve, reject) => void get(url, { headers, agent: false }, resolve).on("error", reject),
  );
}

/** Rejects when it breaks off. */
export const bodyOf = async (response: IncomingMessage) => Buffer.concat(await response.toArray());
