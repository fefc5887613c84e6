import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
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

/** What the one watchdog of this process has to know, by secret. */
const words = new Map<string, NodeWord>();
const warnings = new Set<string>();
let input: Socket | null = null;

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
  if (input !== null) input.write(lineOf(word));
  else if (!isCancelled) start();
}

function start(): void {
  if (process.platform === "win32") return warnOfTimeout("Windows does not tell a child of its parent's end");
  if (process.pid === 1) return warnOfTimeout("the kernel ends it together with a container's first process");
  try {
    const program = fileURLToPath(new URL("program-watchdog-main.js", import.meta.url));
    const child = spawn(process.execPath, [program, String(process.pid)], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
      cwd: "/",
      // Debuggers and agents that are meant for the program stay out.
      env: { ...process.env, NODE_OPTIONS: "" },
    });
    const own = child.stdin as Socket | undefined;
    const ended = (why: string) => {
      if (input === own) input = null;
      warnOfTimeout(why);
    };
    child.on("error", (error) => ended(`it could not be started (${error.message})`));
    child.on("exit", (code, signal) => ended(`${program} has ended with ${signal ?? `exit code ${code}`}`));
    child.unref();
    input = own?.on("error", () => {}).unref() ?? null;
    input?.write([...words.values()].map(lineOf).join(""));
  } catch (error) {
    warnOfTimeout(`it could not be started (${(error as Error).message})`);
  }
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
