/**
 * Run under strace: one node with modes on the directory in argv[2], and the compounds that Linux 6.1 sends for a small file.
 * It announces each operation by a system call that names it.
 */
import { existsSync } from "node:fs";
import { realClock } from "../../../src/runtime/clock.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { limits } from "../../../src/wire/limits.js";
import { gated } from "../../filenode/gated.js";
import { openBelow } from "../../filenode/open-below.js";
import { quiet } from "../../filenode/world.js";
import { until } from "../../until.js";
import { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { HOST, NfsWorld } from "./world.js";

const WITHIN_MS = 60_000;
const ANNA = 2001;
const root = process.argv[2] ?? "";
process.umask(0o022);

// Time stands still for the attribute cache, so the counts do not depend on the machine's speed.
let nowMs = 0;
Object.assign(realClock, { monotonicMs: () => 0, wallMs: () => nowMs });

const world = new NfsWorld();
world.init();
world.export("demo", { modes: true, nfs: [{ from: HOST, squash: "none" }] });
await world.boot("n1", gated(await PosixVfs.open(root)));
const { core } = world.nodeOf("n1").node;
await core.swept;
const wire = world.connect();
const client = await new NfsTalker(async () => ({ ...wire, call: (record) => wire.send(record) })).mount();

const directory = await client.as(0).mkdir("d", await client.mkdir("top"));
await client.on(directory, ops.setattr({ owner: `${ANNA}` }));
client.as(ANNA);

async function untilIdle(): Promise<void> {
  world.time.advance(100);
  await quiet();
  await Promise.all(core.effects.running.values().map(({ end }) => end));
  await until("all is closed", WITHIN_MS, () => openBelow(`${root}/top`).length === 0);
}

const filehandles = new Map<string, Buffer>();
const lookUp = async (name: string) =>
  (await client.must(ops.putfh(directory), ops.lookup(name), ops.getfh, ops.getattr))[2];

/** No other client changes the directory, so Linux keeps its names and its access (`change-info.ts`). */
const OPERATIONS: Readonly<Record<string, (name: string) => Promise<void>>> = {
  async create(name) {
    filehandles.set(name, await client.put(name, "x".repeat(4096), directory));
  },
  async read(name) {
    const fh = await lookUp(name);
    const [, opened] = await client.must(
      ops.putfh(fh),
      ops.open(null, { access: ops.READ }),
      ops.accessOf,
      ops.getattr,
    );
    await client.read({ fh, ...opened });
    await client.close({ fh, ...opened });
  },
  async rename(name) {
    await client.must(...client.renaming(directory, name, directory, `${name}.old`));
  },
  async delete(name) {
    // The rename has made Linux doubt the file's attributes.
    await client.on(filehandles.get(name) as Buffer, ops.getattr);
    await client.on(directory, ops.remove(`${name}.old`));
  },
};

// The last file of a run is counted: its directory has just changed, and the file itself has not.
for (const [operation, run] of Object.entries(OPERATIONS)) {
  const settledMs = Date.now() + 1 + limits.clockOffsetMsMax + limits.storageTickMsMax;
  await until("the ctimes have settled", WITHIN_MS, () => Date.now() > settledMs);
  nowMs = settledMs;
  for (const name of ["first", "second"]) await run(name).then(untilIdle);
  existsSync(`/begin ${operation}`);
  await run("last").then(untilIdle);
  existsSync("/end");
}
process.exit(0);
