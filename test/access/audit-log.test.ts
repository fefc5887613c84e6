import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AUDIT_BUFFER_BYTES_MAX, AUDIT_FIELD_MAX, AuditLog, openAuditLog } from "../../src/node/audit-log.js";
import { realClock } from "../../src/runtime/index.js";
import { nullLog } from "../../src/runtime/null.js";
import { until } from "../until.js";

describe("the audit log", function () {
  this.timeout(120_000);
  let directory: string;
  let dropped: number;
  const meter = { describe: () => {}, count: (_name: string, by = 1) => void (dropped += by) };
  const parts = { clock: realClock, log: nullLog, meter };
  const entry = {
    protocol: "smb",
    user: "anna",
    address: "::ffff:192.0.2.1",
    action: "write",
    result: "ok",
  } as const;
  const linesIn = (file: string) => readFileSync(file, "utf8").split("\n").slice(0, -1);

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-audit-"));
    dropped = 0;
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("is off by default, and refuses a file that it cannot open", () => {
    assert.equal(openAuditLog({ name: "n1" }, parts), undefined);
    const audit = { file: join(directory, "none", "audit") };
    assert.throws(
      () => openAuditLog({ name: "n1", audit }, parts),
      /audit\.file is .*, which cannot be opened/,
    );
  });

  for (const [kind, rest] of [
    ["socket", ""],
    ["pipe", "| cat"],
  ])
    it(`shares standard output with the log, a ${kind}, and neither writes into a line of the other`, () => {
      const from = (path: string) => JSON.stringify(new URL(`../../src/${path}.js`, import.meta.url).href);
      const script = `import { openLog } from ${from("runtime/log")};
        import { AuditLog } from ${from("node/audit-log")};
        const log = openLog({ level: "info", target: 1 });
        const meter = { describe() {}, count() {} };
        const audit = new AuditLog("n1", "/dev/stdout", { clock: { wallMs: Date.now }, log, meter, stdout: log.sink });
        for (let i = 0; i < 60; i++) {
          audit.note({ ...${JSON.stringify(entry)}, path: "x".repeat(4000) });
          log.info({ text: "y".repeat(4000) }, "line");
        }
        await audit.close();
        log.info({ error: await audit.recent().catch(String) }, "last");
        for (let i = 0; i < 300; i++) await log.flush();`;
      const shell = ["-c", `"$0" --input-type=module -e "$1" ${rest}`, process.execPath, script];
      const lines = execFileSync("sh", shell, { encoding: "utf8" }).trimEnd().split("\n");
      const parsed = lines.map((line) => JSON.parse(line) as { action?: string; error?: string });
      assert.deepEqual([parsed.length, parsed.filter(({ action }) => action).length], [121, 60]);
      assert.match(parsed.at(-1)?.error ?? "", /audit log of n1 goes to standard output/);
    });

  it("keeps a field up to its limit, and shortens a longer one", async () => {
    const file = join(directory, "audit");
    const log = new AuditLog("n1", file, parts);
    for (const more of [0, 1]) log.note({ ...entry, path: "x".repeat(AUDIT_FIELD_MAX + more) });
    await until("both are written", 60_000, () => linesIn(file).length === 2);
    const [whole, short] = linesIn(file).map((line) => JSON.parse(line) as { path: string; address: string });
    assert.deepEqual([whole?.path, whole?.address], ["x".repeat(AUDIT_FIELD_MAX), "192.0.2.1"]);
    assert.match(short?.path ?? "", /^x+\.\.\.x+$/);
    await log.close();
  });

  it("does not wait for the disk: what finds the buffer full is dropped and counted", async () => {
    const file = join(directory, "audit");
    const log = new AuditLog("n1", file, parts);
    const count = 2_000;
    // No write ends within this turn of the event loop.
    for (let i = 0; i < count; i++) log.note({ ...entry, path: "x".repeat(AUDIT_FIELD_MAX) });
    await until("the others are written", 60_000, () => linesIn(file).length + dropped === count);
    const lines = linesIn(file);
    assert.equal(lines.length, Math.floor(AUDIT_BUFFER_BYTES_MAX / ((lines[0]?.length ?? 0) + 1)));
    await log.close();
  });

  it("has a line for each file of a tree, also for more than its buffer holds", async () => {
    const file = join(directory, "audit");
    const log = new AuditLog("n1", file, parts);
    const paths = Array.from({ length: 5_000 }, (_, i) => `${i}`.padEnd(1_000, "x"));
    log.noteBelow({ ...entry, path: "/tree" }, paths);
    await log.close();
    await until("all are written", 60_000, () => linesIn(file).length + dropped === paths.length);
    assert.equal(dropped, 0);
    assert.ok(
      linesIn(file)
        .at(-1)
        ?.includes(`"/tree/${paths.at(-1)}"`),
    );
  });

  it("counts each line that a full disk refuses", async () => {
    const log = new AuditLog("n1", "/dev/full", parts);
    for (let i = 0; i < 10; i++) log.note(entry);
    await until("they are dropped", 60_000, () => dropped === 10);
    await log.close();
  });
});
