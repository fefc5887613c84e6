import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LogSink } from "../../src/runtime/log-sink.js";
import { until } from "../until.js";

describe("a log file with a limit", () => {
  it("keeps the newest lines, whole and in order, in two files of about that size", async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-log-"));
    const file = join(directory, "log");
    const sink = new LogSink({ file, rotateAtBytes: 1_000 });
    const lines = Array.from({ length: 35 }, (_, i) => `${String(i).padStart(99)}\n`);
    try {
      for (const line of lines) {
        sink.write(line);
        await until("it is written", 60_000, () => readFileSync(file, "utf8").endsWith(line), 1);
      }
      assert.deepEqual(readdirSync(directory).sort(), ["log", "log.old"]);
      assert.equal(statSync(`${file}.old`).size, 1_000);
      assert.equal(
        readFileSync(`${file}.old`, "utf8") + readFileSync(file, "utf8"),
        lines.slice(20).join(""),
      );
    } finally {
      sink.close();
      rmSync(directory, { recursive: true });
    }
  });
});
