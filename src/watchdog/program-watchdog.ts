import type { Socket } from "node:net";
import { resolve } from "node:path";
import { linkToWatchdog } from "./program-link.js";
import { type Certificates, lineOf, type NodeWord } from "./protocol.js";

/** Reports the end of this process to the cluster, from outside of it. */
export interface Watchdog {
  /** Replaces the earlier order with this secret. Without addresses, there is nothing to report any more. */
  watch(report: { readonly node: string; readonly secret: Uint8Array }, addresses: readonly string[]): void;
  /** Tells the program that a timeout applies instead. */
  warn(why: string): void;
}

type Part = keyof Certificates;
/** A client's certificates, each as a text or a file. */
export type Tls = Readonly<Partial<Record<Part, string | Uint8Array> & Record<`${Part}File`, string>>>;

/** What this thread has to tell the watchdog, by secret. */
const words = new Map<string, NodeWord>();
const warnings = new Set<string>();
let link: Socket | null = null;
let isLinking = false;

/** The watchdog for clients with these certificates. Its process starts with the first order. */
export function programWatchdog(tls: Tls | undefined, tell = tellProcess): Watchdog {
  const certificates = tls && certificatesOf(tls);
  return {
    watch: ({ node, secret }, coordinators) =>
      tell({
        node,
        secret: Buffer.from(secret).toString("hex"),
        coordinators,
        writesBack: [],
        ...certificates,
      }),
    warn: warnOfTimeout,
  };
}

export function warnOfTimeout(why: string): void {
  if (warnings.has(why)) return;
  warnings.add(why);
  const text = `holdfast has no watchdog: ${why}. If this process dies, its locks and keys pass on after their timeouts`;
  process.emitWarning(text, { code: "HOLDFAST_NO_WATCHDOG" });
}

function tellProcess(word: NodeWord): void {
  const isCancelled = word.coordinators.length === 0;
  if (isCancelled) words.delete(word.secret);
  else words.set(word.secret, word);
  if (link !== null) link.write(lineOf(word));
  else if (!isCancelled && !isLinking) start();
}

function start(): void {
  isLinking = true;
  linkToWatchdog((socket) => {
    link = socket.unref().resume();
    link.write([...words.values()].map(lineOf).join(""));
    link.once("close", () => {
      link = null;
      warnOfTimeout("its process has ended");
    });
  })
    .catch((error: unknown) => warnOfTimeout((error as Error).message))
    .finally(() => (isLinking = false));
}

/** Files are read when the report is sent, so a certificate may be renewed until then. */
function certificatesOf(tls: Tls): { tls: Certificates; pem: Certificates } {
  const files: Record<string, string> = {};
  const pem: Record<string, string> = {};
  for (const name of ["ca", "cert", "key"] as const) {
    const [file, text] = [tls[`${name}File`], tls[name]];
    if (file !== undefined) files[name] = resolve(file);
    else if (text !== undefined) pem[name] = Buffer.from(text).toString();
  }
  return { tls: files, pem };
}
