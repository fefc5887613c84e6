import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AuditLog } from "../../src/node/audit-log.js";
import { spaceReader } from "../../src/node/shares/share-space.js";
import { PromMeter, realClock, realScheduler } from "../../src/runtime/index.js";
import { nullLog } from "../../src/runtime/null.js";
import type { Vfs } from "../../src/vfs/api.js";

describe("the space of a node's shares", () => {
  it("leaves out storage that fails or hangs, and does not call it again while it hangs", async function () {
    this.timeout(30_000);
    let hung = 0;
    const shares = new Map<string, Pick<Vfs, "space">>([
      ["hung", { space: () => new Promise(() => (hung += 1)) }],
      ["failed", { space: () => Promise.reject(new Error("EIO")) }],
      ["plans", { space: async () => ({ totalBytes: 9, freeBytes: 5, availableBytes: 4 }) }],
    ]);
    const read = spaceReader(() => shares, realScheduler);
    for (const _ of [1, 2])
      assert.deepEqual(await read(), [{ share: "plans", totalBytes: 9, availableBytes: 4 }]);
    assert.equal(hung, 1);
  });
});

describe("the recent lines of the audit log", () => {
  it("are whole, and bounded in number and bytes", async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-audit-"));
    const file = join(directory, "audit");
    const log = new AuditLog("n1", file, { clock: realClock, log: nullLog, meter: new PromMeter() });
    try {
      assert.deepEqual(await log.recent(), []);
      const short = Array.from({ length: 300 }, (_, i) => `line ${i}`);
      writeFileSync(file, `${short.join("\n")}\nhalf a li`);
      assert.deepEqual(await log.recent(), short.slice(-200));
      const long = ["a", "b", "c"].map((letter) => letter.repeat(100_000));
      writeFileSync(file, `${long.join("\n")}\n`);
      assert.deepEqual(await log.recent(), long.slice(1));
      const reads = "open-read ä\n".repeat(100_000);
      writeFileSync(file, `Drain n1\n${reads}cordon n2\n${"x".repeat(600_000)}\n${reads}drain, cut`);
      assert.deepEqual(await log.recent(["dRAIN", "cordon"]), ["Drain n1", "cordon n2"]);
      const spellings = ["caf\u00e9", "cafe\u0301"];
      writeFileSync(file, `${spellings.join("\n")}\ncafe\n`);
      for (const word of spellings) assert.deepEqual(await log.recent([word.toUpperCase()]), spellings);
      rmSync(file);
      await assert.rejects(log.recent(), /the audit log .* cannot be read: ENOENT/);
    } finally {
      await log.close();
      rmSync(directory, { recursive: true });
    }
  });
});
