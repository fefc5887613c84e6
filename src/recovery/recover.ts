import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { StateCounts } from "../state/view.js";
import type { NodeStorage } from "../storage/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { WholeState } from "../replica/index.js";
import type { NodeConfig } from "../node/config.js";
import { loadDirectory, membersOf, offline, openDirectory, renew } from "./begin.js";
import { abandonDestructive } from "./half-done.js";
import { ownedLike } from "../node/owner.js";

/** A surviving member of a cluster that has lost its quorum, loaded from its data directory. Must be closed. */
export class Survivor {
  private constructor(
    private readonly config: NodeConfig,
    private readonly storage: NodeStorage,
    private readonly whole: WholeState,
    /** When the last entry of its log was written. */
    readonly writtenMs: number,
  ) {}

  static async open(config: NodeConfig): Promise<Survivor> {
    const directory = join(config.data, "db");
    if (!existsSync(directory))
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${config.name} has no data in ${directory}`, {
        next: "mount its data disk, or choose another surviving member",
      });
    const writtenMs = lastWrite(directory);
    const storage = await openDirectory(directory, config);
    try {
      return new Survivor(config, storage, await loadDirectory(storage), writtenMs);
    } catch (error) {
      await storage.close();
      throw error;
    }
  }

  get revision(): number {
    return this.whole.position.index;
  }

  get term(): number {
    return this.whole.position.term;
  }

  get counts(): StateCounts {
    return this.whole.machine.counts();
  }

  get clusterUid(): string {
    return this.whole.machine.cluster().uid;
  }

  /** The other members, which are excluded. */
  get others(): readonly v1.IMemberRecord[] {
    return [...this.whole.machine.members()].filter(({ raftId }) => raftId !== this.raftId);
  }

  /** After a replacement it is not the configuration's. */
  private get raftId(): number {
    return this.storage.identity?.raftId ?? this.config.member.raftId;
  }

  /** Makes it the only member of the recovered cluster, and closes it. */
  async begin(): Promise<void> {
    const members = membersOf(this.config)
      .filter(({ name }) => name === this.config.name)
      .map((own) => ({ ...own, raftId: this.raftId }));
    const uid = Buffer.from(offline.random.bytes(16)).toString("hex");
    const whole = await abandonDestructive(this.whole, this.config.shares);
    const wallMs = Math.round(offline.clock.wallMs());
    const { changes, at } = renew(whole, { clusterId: this.config.cluster.id, uid, members, wallMs });
    await this.storage.beginAnew(changes, at);
    await this.close();
  }

  async close(): Promise<void> {
    await this.storage.close();
    ownedLike(join(this.config.data, "db"), this.config.data);
  }
}

/** The files that every fsynced batch writes: a write-ahead log segment, or RocksDB's SYNCED file. */
const SYNCED = /^SYNCED$|\.journal$/;

function lastWrite(directory: string): number {
  const times = readdirSync(directory).flatMap((name) =>
    SYNCED.test(name) ? [statSync(join(directory, name)).mtimeMs] : [],
  );
  return Math.max(0, ...times);
}
