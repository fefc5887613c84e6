import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lockDirectory, openStore } from "../../src/storage/index.js";
import { without } from "./without.js";

const STORAGE = new URL("../../src/storage/index.js", import.meta.url).href;

describe("the lock on a folder", function () {
  this.timeout(60_000);
  const base = mkdtempSync(join(tmpdir(), "holdfast-lock-"));
  after(() => rmSync(base, { recursive: true, force: true }));

  /** What another process comes to with `lockDirectory` and with `openStore`. */
  function second(directory: string, lacks: readonly ("koffi" | "flock")[]): string {
    const script = join(base, "second.mjs");
    writeFileSync(
      script,
      `import { lockDirectory, openStore } from ${JSON.stringify(STORAGE)};
      for (const take of [lockDirectory, openStore])
        console.log(await take(process.argv[2]).then(() => "taken", (error) => error.trouble));`,
    );
    const flags = lacks.includes("koffi") ? without("koffi") : [];
    const env = { ...process.env, ...(lacks.includes("flock") && { PATH: "/nonexistent" }) };
    const { stdout, stderr } = spawnSync(process.execPath, [...flags, script, directory], {
      env,
      encoding: "utf8",
    });
    return `${stdout}${stderr}`.trim().replaceAll("\n", " ");
  }

  it("is the same with the package and with the command, and is given back", async () => {
    const directory = join(base, "held");
    const store = await openStore(directory);
    const unlock = await lockDirectory(directory);
    assert.equal(second(directory, ["flock"]), "inUse inUse");
    assert.equal(second(directory, ["koffi"]), "inUse inUse");
    await store.close();
    unlock();
    assert.equal(second(directory, ["koffi"]), "taken taken");
  });

  it("keeps a folder closed where there is neither", () => {
    assert.equal(second(base, ["koffi", "flock"]), "unusable unusable");
  });
});
