import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { loadDirectory, offline } from "../../src/recovery/begin.js";
import { Survivor } from "../../src/recovery/recover.js";
import { restoreSnapshot } from "../../src/recovery/restore.js";
import { loadSnapshot, openSnapshot, SnapshotFileWriter } from "../../src/recovery/snapshot-file.js";
import { checkConfig, type NodeConfig } from "../../src/node/config.js";
import { claimStorage } from "../../src/node/open-storage.js";
import { Entry, EntryKind } from "../../src/raft/index.js";
import { encodeLogRecord } from "../../src/replica/log-record.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { type NodeStorage, openStore } from "../../src/storage/index.js";
import { v1 } from "../../src/wire/index.js";
import { toSnapshotMeta } from "../../src/wire/snapshot-meta.js";
import { World } from "../state/harness.js";
import { batch, conf, entry, settled } from "../storage/fixtures.js";
import { seedOr } from "../soak.js";

const OLD = "0".repeat(32);

describe("a cluster that begins anew from what is left", function () {
  this.timeout(60_000);
  const directory = mkdtempSync(join(tmpdir(), "holdfast-anew-"));
  after(() => rmSync(directory, { recursive: true, force: true }));

  /** Of a node whose data lie in `data`, in a cluster with n2. */
  const configOf = (data: string, cluster = "first"): NodeConfig =>
    checkConfig(
      {
        name: "n1",
        cluster: {
          id: cluster,
          members: [1, 2].map((i) => ({
            name: `n${i}`,
            raftId: i,
            grpc: `127.0.0.1:${i}`,
            http: `127.0.0.1:1${i}`,
          })),
        },
        data,
      },
      directory,
    );

  const opened = async (config: NodeConfig): Promise<NodeStorage> =>
    claimStorage(
      await openStore(join(config.data, "db")),
      offline,
      { clusterId: config.cluster.id, name: "n1", raftId: 1 },
      [1, 2],
    );

  /** The data directory of n1 with the state of a world; the lock is in its log alone. */
  async function filled(config: NodeConfig): Promise<World> {
    const world = new World();
    world.ok({ raiseLevel: { level: 2, clusterUid: OLD } });
    const alice = world.client("alice");
    world.connect(alice);
    const handle = world.opened(alice);
    const storage = await opened(config);
    await storage.loadDurable();
    const entries = Array.from({ length: world.index - 1 }, (_, i) => entry(i + 2));
    await settled((done) => storage.persist(batch(1, { entries }), done));
    const at = { index: world.index, term: 1, confState: conf(1, 2) };
    await settled((done) => storage.writeState(world.machine.takeDirty(), at, done));
    const lock = world.lockCommand(alice, handle, [{ offset: 0, length: 10, exclusive: true }]);
    world.ok(lock);
    const record = encodeLogRecord(world.nowMs, 1, 1, 1, v1.Command.encode(lock).finish());
    const last = new Entry(1, world.index, EntryKind.Normal, record);
    await settled((done) => storage.persist(batch(2, { entries: [last] }), done));
    await storage.close();
    return world;
  }

  async function saved(config: NodeConfig, file: string): Promise<void> {
    const storage = await opened(config);
    const view = await storage.openStateSnapshot();
    const writer = await SnapshotFileWriter.create(file);
    await writer.write({ head: { clusterId: "first", position: toSnapshotMeta(view) } });
    for (let last = false; !last; ) {
      const chunk = await view.next(1_000);
      last = chunk.last;
      await writer.write({ records: chunk.records, last, totalRecords: last ? chunk.totalRecords : 0 });
    }
    await writer.finish();
    await view.close();
    await storage.close();
  }

  it("saves, checks and restores a snapshot; a copy with one changed bit is refused", async () => {
    const first = configOf("first");
    const world = await filled(first);
    const file = join(directory, "snapshot");
    await saved(first, file);
    const snapshot = await openSnapshot(file);
    const counts = { ...world.machine.counts(), locks: 0 };
    assert.deepEqual((await loadSnapshot(snapshot)).counts(), counts);

    const second = configOf("second", "second");
    const restored = await restoreSnapshot(snapshot, second, false);
    assert.deepEqual(restored.counts, counts);
    await assert.rejects(restoreSnapshot(snapshot, second, false), /n1 already has data in/);
    const storage = await opened(second);
    const { machine, position } = await loadDirectory(storage);
    await storage.close();
    const { clusterId, uid, formerUids } = machine.cluster();
    assert.deepEqual([clusterId, uid, formerUids], ["second", restored.clusterUid, [OLD]]);
    assert.deepEqual(position.confState.voters, [1, 2]);
    assert.ok(position.index > world.index + 1e9, "tokens of locks go on above the old ones");

    const bytes = readFileSync(file);
    const prng = Prng.fromSeed(seedOr(7));
    for (let i = 0; i < 40; i++) {
      const changed = Buffer.from(bytes);
      const place = prng.below(bytes.length);
      changed[place] = (changed[place] ?? 0) ^ (1 << prng.below(8));
      writeFileSync(`${file}.bad`, i % 2 === 0 ? changed : bytes.subarray(0, place));
      await assert.rejects(openSnapshot(`${file}.bad`), /is not a Holdfast snapshot|corrupt or truncated/);
    }
  });

  it("lets the last member go on alone, with what only its log holds", async () => {
    const config = configOf("third");
    const beganMs = Date.now();
    const world = await filled(config);
    const filledMs = Date.now();
    const survivor = await Survivor.open(config);
    assert.deepEqual([survivor.revision, survivor.counts], [world.index, world.machine.counts()]);
    assert.equal(survivor.counts.locks, 1);
    // File systems are a little behind the clock.
    assert.ok(survivor.writtenMs > beganMs - 1_000 && survivor.writtenMs <= filledMs);
    await survivor.begin();
    const storage = await opened(config);
    const { machine, position } = await loadDirectory(storage);
    await storage.close();
    assert.deepEqual(position.confState.voters, [1]);
    assert.deepEqual(machine.cluster().formerUids, [OLD]);
    assert.deepEqual(machine.counts(), world.machine.counts());
  });
});
