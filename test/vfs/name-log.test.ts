import assert from "node:assert/strict";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { Prng } from "../../src/testing/sim/prng.js";
import {
  KEPT_BYTES,
  KEPT_SEGMENTS,
  NameLog,
  RECORDS_SEARCHED_MAX,
  SEGMENT_BYTES,
} from "../../src/vfs/name-log.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { TestTime } from "../filenode/world.js";
import { seedOr } from "../soak.js";

const DIRECTORY = ".holdfast/names";

describe("the log of names", () => {
  let share: MemoryShare;
  beforeEach(() => void (share = new MemoryShare()));
  const logAt = (node: string, faults?: MemoryFaults) =>
    new NameLog(() => new MemoryVfs(share, node, faults), node, new TestTime().runtime(1));
  const namesOf = async (log: NameLog, fileId: string) => {
    const names = [];
    for await (const { name } of log.entriesOf(fileId)) names.push(name);
    return names;
  };
  const segments = async () => (await new MemoryVfs(share, "n9").list(DIRECTORY, "", 100)).names;

  it("gives another node the names of a file, the newest first, also after a power cut", async () => {
    const [writer, reader] = [logAt("n1"), logAt("n2")];
    assert.deepEqual(await namesOf(reader, "a"), []);
    await writer.append("a", { directoryId: "", name: "first" });
    assert.deepEqual(await namesOf(reader, "a"), ["first"]);
    const odd = '\n["b","d","x"]\n';
    await Promise.all([
      writer.append("a", { directoryId: "d", name: odd }),
      writer.append("ab", { directoryId: "d", name: "other" }),
    ]);
    share.powerCut(new Prng([1, 2, 3, 4]));
    assert.deepEqual([await namesOf(reader, "a"), await namesOf(reader, "b")], [[odd, "first"], []]);
  });

  it("keeps a bounded number of bytes and of segments for each node", async () => {
    await logAt("n11").append("kept", { directoryId: "", name: "f" });
    const log = logAt("n1");
    const count = KEPT_BYTES / SEGMENT_BYTES + 2;
    for (let i = 0; i < count; i++)
      await log.append(`${i}`, { directoryId: "", name: "n".repeat(SEGMENT_BYTES) });
    assert.deepEqual([(await namesOf(log, "0")).length, (await namesOf(log, `${count - 1}`)).length], [0, 1]);
    for (let i = 0; i < KEPT_SEGMENTS + 2; i++) await logAt("n1").append("a", { directoryId: "", name: "f" });
    assert.deepEqual([(await segments()).length, await namesOf(log, "kept")], [KEPT_SEGMENTS + 1, ["f"]]);
  });

  it("keeps 200,000 names of 20 bytes, with the longest file ids", async () => {
    const log = logAt("n1");
    const idOf = (i: number) => `${i}`.padStart(26, "0");
    const entry = { directoryId: idOf(0), name: "n".repeat(20) };
    for (let from = 0; from < 200_000; from += 1000)
      await Promise.all(Array.from({ length: 1000 }, (_, i) => log.append(idOf(from + i), entry)));
    assert.deepEqual(await namesOf(log, idOf(0)), [entry.name]);
  });

  it("fails nothing on a full share, and goes on afterwards", async () => {
    let isFull = true;
    const log = logAt("n1", () => {
      if (isFull) throw new HoldfastError(ErrorCode.DISK_FULL, "full");
    });
    await log.append("a", { directoryId: "", name: "lost" });
    isFull = false;
    await log.append("a", { directoryId: "", name: "f" });
    assert.deepEqual(await namesOf(log, "a"), ["f"]);
  });

  it("gives only the newest names of a file that was renamed without end", async () => {
    const log = logAt("n1");
    const names = Array.from({ length: RECORDS_SEARCHED_MAX + 1 }, (_, i) => `${i}`);
    await log.append("b", { directoryId: "", name: "f" });
    await Promise.all(names.map((name) => log.append("a", { directoryId: "", name })));
    assert.deepEqual([await namesOf(log, "a"), await namesOf(log, "b")], [names.slice(1).reverse(), ["f"]]);
  });

  it("searches a full segment for an unknown id about as fast as an empty one", async () => {
    const log = logAt("n1");
    const idOf = (i: number) => `${i.toString(36)}-dfe3k2m9x0a1`;
    const cpuOfMisses = async () => {
      await namesOf(log, "first");
      const before = process.cpuUsage();
      for (let i = 0; i < 200; i++) assert.deepEqual(await namesOf(log, idOf(1e6 + i)), []);
      return process.cpuUsage(before).user;
    };
    const best = async () => Math.min(await cpuOfMisses(), await cpuOfMisses(), await cpuOfMisses());
    await log.append(idOf(0), { directoryId: "", name: "f" });
    const small = await best();
    await Promise.all(
      Array.from({ length: 60_000 }, (_, i) => log.append(idOf(i), { directoryId: "", name: "f" })),
    );
    const large = await best();
    assert.ok(large < 3 * small + 10_000, `${large} us, against ${small} us`);
    assert.deepEqual(await namesOf(log, idOf(59_999)), ["f"]);
  });

  it("skips damaged records", async () => {
    const random = new Prng([seedOr(5), 6, 7, 8]);
    const vfs = new MemoryVfs(share, "n1");
    await logAt("n1").append("a", { directoryId: "", name: "f" });
    const pieces = ['["a",', '"x"', ",", "]", "\n", "1", "null", "\0", "[", '"'];
    const damaged = Array.from({ length: 5000 }, () => pieces[random.below(pieces.length)]).join("");
    await (await vfs.create(`${DIRECTORY}/junk`)).write(0, Buffer.from(damaged));
    assert.deepEqual(
      (await namesOf(logAt("n2"), "a")).filter((name) => name === "f"),
      ["f"],
    );
  });
});
