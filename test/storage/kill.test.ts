import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openStore } from "../../src/storage/index.js";
import { repeats } from "../soak.js";
import { opened, stateOf } from "./fixtures.js";

const KILLS = repeats(4, 10);

const url = (path: string) => JSON.stringify(new URL(path, import.meta.url).href);

/** A member that writes as fast as it can, and says what was acknowledged. */
const script = (directory: string, options: object) => `
  import { openStore } from ${url("../../src/storage/index.js")};
  import { batch, change, conf, entry, opened } from ${url("./fixtures.js")};
  const { storage, durable } = await opened(
    await openStore(${JSON.stringify(directory)}, ${JSON.stringify(options)}),
  );
  let index = durable.snapshotIndex + durable.entries.length;
  let applied = storage.applied.index;
  let seq = 0;
  const turn = () => {
    const entries = Array.from({ length: 1 + (index % 7) }, () => entry(++index, 1, "x".repeat(300)));
    const last = index;
    storage.persist(batch(++seq, { hardState: { term: 1, vote: 1, commit: applied }, entries }), (error) => {
      if (error) throw error;
      process.stdout.write(last + "\\n");
      turn();
    });
    if (applied < last - 20) {
      applied = last - 20;
      storage.writeState([change("at", String(applied))], { index: applied, term: 1, confState: conf(1) }, () => {});
      if (applied % 500 < 7) storage.compactLog(applied - 10, 1);
    }
  };
  for (let i = 0; i < 4; i++) turn();
`;

/** Small parts, so that each store writes and merges tables while it is killed. */
const STORES = [
  { store: "journal", segmentBytes: 64 * 1024 },
  { store: "rocksdb", writeBufferBytes: 64 * 1024 },
] as const;

for (const options of STORES)
  describe(`node storage on ${options.store}, for real`, function () {
    this.timeout(180_000);
    const base = mkdtempSync(join(tmpdir(), "holdfast-kill-"));
    after(() => rmSync(base, { recursive: true, force: true }));

    it(`keeps all that it acknowledged when the process is killed in full flight, ${KILLS} times over`, async () => {
      const directory = join(base, "db");
      let acknowledged = 0;
      for (let round = 0; round < KILLS; round++) {
        const child = spawn(process.execPath, ["--input-type=module", "-e", script(directory, options)], {
          stdio: ["ignore", "pipe", "inherit"],
        });
        const target = acknowledged + 400;
        let rest = "";
        child.stdout.on("data", (chunk) => {
          const lines = (rest + String(chunk)).split("\n");
          rest = lines.pop() ?? "";
          for (const line of lines) acknowledged = Math.max(acknowledged, Number(line));
          if (acknowledged >= target) child.kill("SIGKILL");
        });
        const [, signal] = await new Promise<unknown[]>((resolve) =>
          child.once("close", (...how) => resolve(how)),
        );
        assert.equal(signal, "SIGKILL");
        const { storage, durable } = await opened(await openStore(directory, options));
        const last = durable.snapshotIndex + durable.entries.length;
        assert(last >= acknowledged, `acknowledged ${acknowledged}, found ${last}`);
        const state = await stateOf(storage);
        if (storage.applied.index > 0) assert.equal(state["at"], String(storage.applied.index));
        acknowledged = last;
        await storage.close();
      }
    });
  });
