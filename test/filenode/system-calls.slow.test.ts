import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, readFile, realpath, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const NODE = fileURLToPath(new URL("system-calls-node.js", import.meta.url));

/** System calls on the share, besides those that open the parent directory; and how often that may be opened. */
const BUDGETS = {
  create: { calls: 12, walks: 2 },
  read: { calls: 8, walks: 2 },
  rename: { calls: 9, walks: 1 },
  delete: { calls: 9, walks: 1 },
  mkdir: { calls: 7, walks: 1 },
};

/** The same for all requests that an SMB client sends for one operation. */
const SMB_BUDGETS = {
  "under a delegation": { create: 8, open: 2, read: 6, rename: 9, delete: 10, unlink: 10, mkdir: 9 },
  // The create is the first in its directory, and reads that for case variants.
  "without a delegation": { create: 14, open: 2, read: 6, rename: 9, delete: 10, unlink: 10, mkdir: 9 },
};

interface Trace {
  readonly calls: string[];
  /** Opens of a directory with O_PATH. Closing such a descriptor never reaches the storage. */
  readonly walks: string[];
  /** Calls and walks that another thread than the event loop's has made. */
  trips: number;
}

/** Sorts the lines of `strace -f -y` by the operation that the node had announced. */
function parse(text: string, share: string): Map<string, Trace> {
  const traces = new Map<string, Trace>();
  const unfinished = new Map<string, string>();
  const places = new Set<string>();
  const mainThread = /^\d+/.exec(text)?.[0];
  let trace: Trace | undefined;
  for (const line of text.split("\n")) {
    const [, thread = "", part = ""] = /^(\d+) +(.*)$/.exec(line) ?? [];
    // A call counts where it begins. A walk counts where it ends, which tells its descriptor.
    const isResumed = part.startsWith("<... ");
    const call = isResumed ? `${unfinished.get(thread)}${part}` : part;
    const isWalk = call.includes("O_PATH") && call.includes("O_DIRECTORY");
    const isUnfinished = part.endsWith("<unfinished ...>");
    if (isUnfinished) unfinished.set(thread, part);
    if (isWalk ? isUnfinished : isResumed) continue;
    const [, begun] = /\/begin ([^"]*)"/.exec(call) ?? [];
    if (begun !== undefined) traces.set(begun, (trace = { calls: [], walks: [], trips: 0 }));
    else if (call.includes('/end"')) trace = undefined;
    if (!(call.includes(share) || call.includes('"/proc/self/fd/')) || call.startsWith("readlink")) continue;
    if (isWalk && trace !== undefined && thread === mainThread)
      assert.match(call, /RESOLVE_CACHED/, "a walk on the event loop may wait for the storage");
    // The kernel would have had to ask the storage, and has not.
    if (isWalk && call.includes("RESOLVE_CACHED") && call.includes("EAGAIN")) continue;
    if (trace !== undefined && thread !== mainThread) trace.trips += 1;
    if (isWalk) {
      places.add(/= (\d+)</.exec(call)?.[1] ?? "");
      trace?.walks.push(call);
    } else if (!places.delete(/^close\((\d+)/.exec(call)?.[1] ?? "none")) trace?.calls.push(call);
  }
  places.delete("");
  assert.equal(places.size, 1, "no directory but the root stays open");
  return traces;
}

const fsyncsIn = ({ calls }: Trace) => calls.filter((call) => /^f(data)?sync\(/.test(call)).length;

describe("system calls on the share", () => {
  let traces: Map<string, Trace>;
  const traceOf = (name: string) => traces.get(name) ?? assert.fail(`${name} was not traced`);

  before(async () => {
    const directory = await realpath(await mkdtemp(join(tmpdir(), "holdfast-strace-")));
    try {
      const [share, log] = [join(directory, "share"), join(directory, "log")];
      await mkdir(share);
      const strace = ["-f", "-y", "--seccomp-bpf", "-s", "300", "-e", "trace=%file,%desc", "-o", log];
      // strace does not see what goes through io_uring.
      const env = { ...process.env, UV_USE_IO_URING: "0" };
      await promisify(execFile)("strace", [...strace, process.execPath, NODE, share], { env });
      traces = parse(await readFile(log, "utf8"), share);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  for (const [operation, budget] of Object.entries(BUDGETS))
    for (const depth of [1, 6])
      it(`${operation} at depth ${depth}: at most ${budget.calls}, two fsyncs, and none in .holdfast`, () => {
        const trace = traceOf(`${operation} ${depth}`);
        const shown = [...trace.walks, ...trace.calls].join("\n");
        assert.ok(trace.calls.length > 0 && trace.calls.length <= budget.calls, shown);
        assert.ok(trace.walks.length <= budget.walks, shown);
        assert.equal(fsyncsIn(trace), { create: 2, read: 0 }[operation] ?? 1, shown);
        assert.doesNotMatch(shown, /\.holdfast[/">]/);
      });

  for (const [where, budgets] of Object.entries(SMB_BUDGETS))
    for (const [operation, calls] of Object.entries(budgets))
      it(`${operation} over SMB ${where}: at most ${calls}`, () => {
        const trace = traceOf(`${operation} ${where}`);
        const shown = trace.calls.join("\n");
        assert.ok(trace.calls.length > 0 && trace.calls.length <= calls, shown);
        assert.equal(fsyncsIn(trace), { create: 2, open: 0, read: 0 }[operation] ?? 1, shown);
      });

  it("a persistent open and close over SMB makes at most two trips to the pool", () => {
    for (const where of Object.keys(SMB_BUDGETS)) {
      const { trips, walks, calls } = traceOf(`open ${where}`);
      assert.ok(trips > 0 && trips <= 2, [...walks, ...calls].join("\n"));
    }
  });

  it("concurrent operations in one directory share its fsyncs", () => {
    const trace = traceOf("concurrent");
    const made = trace.calls.filter((call) => call.startsWith("mkdir")).length;
    assert.equal(made, 16);
    assert.ok(fsyncsIn(trace) < made, `${fsyncsIn(trace)} fsyncs`);
  });

  it("a case-insensitive lookup is linear in depth", () => {
    // A walk counts once for each component that it passes.
    const cost = ({ calls, walks }: Trace) =>
      calls.length +
      walks.reduce(
        (sum, walk) => sum + (/^openat2\([^"]*"([^"]*)"/.exec(walk)?.[1] ?? "").split("/").length,
        0,
      );
    const [shallow, deep] = [cost(traceOf("case 20")), cost(traceOf("case 40"))];
    assert.ok(deep <= 2.1 * shallow, `${shallow} at depth 20, ${deep} at depth 40`);
  });
});
