// Connects a thread with the one watchdog of its process. The thread that makes the watchdog's directory starts it.
import { hash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readlinkSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { launch } from "./launch.js";
import { descendantsOf, ProcessTree } from "./process-tree.js";
import { hostMs, thisProcess } from "./processes.js";
import type { WatchdogSetup } from "./program-watchdog-main.js";
import { removeSocket, SOCKET_PATH_MAX } from "./protocol.js";

/** So long a thread waits for the watchdog that another has started. */
const START_MS = 10_000;
const AGAIN_MS = 20;

/** Calls `use` with the connection, and at once if this thread starts the watchdog. Rejects with the reason why there is none. */
export async function linkToWatchdog(use: (link: Socket) => void): Promise<void> {
  const program = runnableProgram();
  const { pid, started, session } = thisProcess();
  // Containers may share the directory for temporary files, and have the same pids.
  const mark = hash("sha256", `${readlinkSync("/proc/self/ns/pid")} ${pid} ${started}`).slice(0, 12);
  const tree = new ProcessTree({ mark, origin: { pid, started } });
  const directory = join(tmpdir(), `holdfast-watchdog-${mark}`);
  const socket = join(directory, "socket");
  const forget = () => removeSocket(socket);
  process.env[tree.variable] = "1";
  let role = Buffer.byteLength(socket) <= SOCKET_PATH_MAX ? roleIn(directory) : "alone";
  for (const untilMs = hostMs() + START_MS; role === "guest"; ) {
    const link = await connected(socket);
    if (link !== null) return use(link);
    // The watchdog was killed after the end of the thread that had started it.
    if (hostMs() >= untilMs) forget();
    await sleep(AGAIN_MS, undefined, { ref: false });
    role = roleIn(directory);
  }
  try {
    tree.mark(pid);
    const setup: WatchdogSetup = {
      tree: tree.id,
      leadsSession: session === pid,
      earlier: descendantsOf(pid).map((each) => ({ pid: each.pid, started: each.started })),
      socket: role === "host" ? socket : null,
    };
    const { child, channel } = launch({ program, setup, leavesTree: true });
    child.on("error", () => channel.destroy()).unref();
    if (role === "host") channel.once("close", forget);
    use(channel);
  } catch (error) {
    if (role === "host") forget();
    throw error;
  }
}

/** The watchdog's module. Throws where it cannot run. */
function runnableProgram(): string {
  if (process.platform !== "linux") throw new Error("only Linux shows it what a program has started");
  if (process.pid === 1) throw new Error("the kernel ends it together with a container's first process");
  // Any other executable would run the program itself once more, whatever its arguments are.
  const sea = process.getBuiltinModule?.("node:sea") as { isSea(): boolean } | undefined;
  if (sea?.isSea() || !/^(node|nodejs|bun)[-\d.]*$/.test(basename(process.execPath)))
    throw new Error(`it needs Node.js, and this process runs ${process.execPath}`);
  const { url } = import.meta;
  const program = url?.startsWith("file:") ? fileURLToPath(new URL("program-watchdog-main.js", url)) : "";
  if (!existsSync(program)) throw new Error("the library was bundled, and is not beside its files");
  return program;
}

/** `alone`: the directory cannot be made, or is another user's, who must not get the secrets. */
function roleIn(directory: string): "host" | "guest" | "alone" {
  try {
    mkdirSync(directory, { mode: 0o700 });
    return "host";
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") return "alone";
    const found = lstatSync(directory, { throwIfNoEntry: false });
    return found?.isDirectory() && found.uid === process.geteuid?.() ? "guest" : "alone";
  }
}

function connected(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path, () => resolve(socket)).on("error", () => resolve(null));
  });
}
