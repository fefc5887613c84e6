import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDamage, openStore, type StoreKind } from "../../src/storage/index.js";
import { readCatalog, writeCatalog } from "../../src/storage/journal/catalog.js";
import { realFiles } from "../../src/storage/journal/files.js";
import { newRocksDatabase } from "../../src/storage/rocksdb/rocks-binding.js";
import { closeDatabase } from "../../src/storage/rocksdb/rocks-open.js";
import { settled } from "./fixtures.js";

const WRITES = 20;
const VALUE_BYTES = 1500;

type Harms = Record<string, (file: string) => void>;

const change = (how: (bytes: Buffer, used: number) => Buffer) => (file: string) => {
  const bytes = readFileSync(file);
  writeFileSync(file, how(bytes, bytes.findLastIndex((byte) => byte !== 0) + 1));
};

const OF_THE_END: Harms = {
  "cut inside its last record": change((bytes, used) => bytes.subarray(0, used - 700)),
  "with its last sector zeroed": change((bytes, used) => bytes.fill(0, used - 1 - ((used - 1) % 512))),
  "with its last records zeroed": change((bytes, used) => bytes.fill(0, used - 3 * VALUE_BYTES)),
  emptied: (file) => truncateSync(file),
  removed: (file) => rmSync(file),
};

const OF_THE_WITNESS: Harms = {
  flipped: change((bytes) => bytes.fill(1, 11)),
  cut: (file) => truncateSync(file, 6),
  zeroed: change((bytes) => bytes.fill(0)),
  emptied: (file) => truncateSync(file),
  removed: (file) => rmSync(file),
};

/** A directory as an earlier release leaves it when it is killed at once: with a witness that is still empty. */
const EARLIER: Record<StoreKind, (directory: string) => Promise<void>> = {
  async journal(directory) {
    await (await openStore(directory)).close();
    const { journalFrom, tables } = readCatalog(realFiles, directory);
    writeCatalog(realFiles, directory, { journalFrom, tables });
  },
  async rocksdb(directory) {
    const db = newRocksDatabase(directory);
    await new Promise((opened) => db.open({ createIfMissing: true, errorIfExists: true }, opened));
    await closeDatabase(db);
  },
};

for (const store of ["journal", "rocksdb"] as const)
  describe(`${store}: a folder whose process was killed right after an acknowledgement`, function () {
    this.timeout(60_000);
    const base = mkdtempSync(join(tmpdir(), "holdfast-lost-"));
    const killed = join(base, "killed");
    const log = () => readdirSync(killed).find((name) => /^\d+\.(journal|log)$/.test(name)) as string;

    async function write(directory: string, then: () => void = () => undefined): Promise<void> {
      const kv = await openStore(directory, { store });
      for (let i = 0; i < WRITES; i++) {
        const op = { type: "put", key: Buffer.from(`k${i}`), value: Buffer.alloc(VALUE_BYTES, 7) } as const;
        await settled((done) => kv.write([op], { sync: true }, done));
      }
      then();
      await kv.close();
    }

    function copy(): string {
      const directory = mkdtempSync(join(base, "copy-"));
      cpSync(killed, directory, { recursive: true });
      return directory;
    }

    const rejected = (directory: string) =>
      assert.rejects(async () => (await openStore(directory)).close(), isDamage);

    before(() => write(join(base, "live"), () => cpSync(join(base, "live"), killed, { recursive: true })));
    after(() => rmSync(base, { recursive: true, force: true }));

    it("opens with the last write", async () => {
      const kv = await openStore(copy());
      assert.equal((await kv.get(Buffer.from(`k${WRITES - 1}`)))?.length, VALUE_BYTES);
      await kv.close();
    });

    for (const [harms, what, name] of [
      [OF_THE_END, "the log", log],
      [OF_THE_WITNESS, "SYNCED", () => "SYNCED"],
    ] as const)
      for (const [how, harm] of Object.entries(harms))
        it(`is refused, at every start: ${what} ${how}`, async () => {
          const directory = copy();
          harm(join(directory, name()));
          await rejected(directory);
          await rejected(directory);
        });

    for (const [what, content] of [
      ["the empty SYNCED of an earlier release", ""],
      ["a SYNCED that a power failure has cut short as it was made", "eleven byte"],
    ] as const)
      it(`opens with ${what}, and guards it from then on`, async () => {
        const directory = join(base, `earlier-${content.length}`);
        await EARLIER[store](directory);
        writeFileSync(join(directory, "SYNCED"), content);
        await write(directory);
        writeFileSync(join(directory, "SYNCED"), content);
        await rejected(directory);
      });
  });
