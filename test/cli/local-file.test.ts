import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openLocalFile } from "../../src/cli/files/local-file.js";
import { PastCache } from "../../src/cli/files/past-cache.js";

const MIB = 1024 * 1024;

describe("a download on its way", () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-local-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("is whole far into a large file, also after a new start, though the memory of each piece is used again", async () => {
    const file = await openLocalFile(join(directory, "f"));
    const [hole, memory] = [Buffer.alloc(64 * MIB), Buffer.alloc(MIB)];
    const pieces = [1, 2, 3, 0, 4, 5, 6, 7].map((byte) => Buffer.alloc(MIB, byte));
    pieces.push(Buffer.from("odd"), Buffer.alloc(MIB, 8));
    await file.add(hole);
    for (let i = 0; i < 5; i++) await file.add(memory.fill(9));
    assert.equal(await file.holds?.(68 * MIB, memory), true);
    await file.add(memory);
    await file.restart();
    await file.add(hole);
    for (const piece of pieces) await file.add(memory.subarray(0, piece.copy(memory)));
    await file.finish({ mode: 0o644, modifiedMs: 0 });
    assert.ok(readFileSync(join(directory, "f")).equals(Buffer.concat([hole, ...pieces])));
  });

  it("goes the usual way where the system takes nothing past its cache, and tells what fails there", async () => {
    const bulk = new PastCache(join(directory, "none"), () => Promise.reject(new Error("no room")));
    await assert.rejects(bulk.write(Buffer.alloc(MIB), 0), /no room/);
    await bulk.close();
  });

  it("removes what a killed one has left, but not what one that lives or runs on another host writes", async () => {
    const module = new URL("../../src/cli/files/local-file.js", import.meta.url).href;
    const script = `const { openLocalFile } = await import(${JSON.stringify(module)});
      await openLocalFile(${JSON.stringify(join(directory, "f"))});
      process.kill(process.pid, "SIGKILL");`;
    const { pid } = spawnSync(process.execPath, ["--input-type=module", "-e", script]);
    const [left = ""] = readdirSync(directory);
    assert.match(left, /\.part$/);
    const others = [left.replace(`-${pid}-`, `-${process.ppid}-`), left.replace(/-\w+/, "-00000000")];
    for (const name of others) writeFileSync(join(directory, name), "");
    const file = await openLocalFile(join(directory, "f"));
    await file.finish({ mode: 0o644, modifiedMs: 0 });
    assert.deepEqual(readdirSync(directory).sort(), [...others, "f"].sort());
  });

  it("knows what it holds, zeros that take no room among it", async () => {
    const file = await openLocalFile(join(directory, "f"));
    const [zeros, words] = [Buffer.alloc(100_000), Buffer.alloc(100_000, "words")];
    for (const piece of [zeros, words, zeros]) await file.add(piece);
    for (const [at, piece] of [zeros, words, zeros].entries())
      assert.equal(await file.holds?.(at * 100_000, piece), true, `piece ${at}`);
    assert.equal(await file.holds?.(0, words), false);
    assert.equal(await file.holds?.(100_000, zeros), false);
    assert.equal(await file.holds?.(200_000, words), false);
    file.discard();
    assert.deepEqual(readdirSync(directory), []);
  });
});
