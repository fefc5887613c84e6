/**
 * The value by which a POSIX client knows that a file has changed. The ctime alone misses changes: it moves in ticks, and on CephFS
 * and GlusterFS it comes from the clock of the host that writes, and never goes back.
 *
 * So a ctime counts only once it has settled: when every host's clock is a tick past it, and any further change has to raise it.
 * Until then each response has a value of its own. That costs a change nothing, whichever node, protocol or program makes it.
 */
import { createHash } from "node:crypto";
import type { Clock } from "../../runtime/api.js";
import { settlesAt } from "../../vfs/posix-stat.js";
import { fromBigInt, toBigInt, type v1 } from "../../wire/index.js";
import { SNAPSHOTS } from "../../wire/paths.js";

const NS_PER_MS = 1_000_000n;

export class ChangeAttributes {
  /** Below a millisecond. It keeps the values of two nodes apart whose clocks show the same. */
  private readonly ownNs: bigint;
  private last = 0n;

  constructor(
    private readonly clock: Clock,
    node: string,
  ) {
    this.ownNs = BigInt(createHash("sha256").update(node).digest().readUInt32BE()) % NS_PER_MS;
  }

  /** Call it before the stats, which may take long. Returns what gives their results the attribute. */
  begin(): (infos: readonly v1.IFileInfo[]) => void {
    const beganNs = this.nowNs();
    return (infos) => {
      const unsettled = this.unsettled();
      for (const { path, posix } of infos) {
        if (!posix) continue;
        const settledNs = settlesAt(toBigInt(posix.changedNs));
        // No ctime tells that the storage has taken or destroyed a snapshot.
        const isSettled = settledNs <= beganNs && path !== SNAPSHOTS;
        posix.change = fromBigInt(isSettled ? settledNs : unsettled);
      }
    };
  }

  /** The value of a file that has just changed. */
  unsettled(): bigint {
    const nowNs = this.nowNs() + this.ownNs;
    this.last = nowNs > this.last ? nowNs : this.last + 1n;
    return this.last;
  }

  private nowNs(): bigint {
    return BigInt(Math.floor(this.clock.wallMs())) * NS_PER_MS;
  }
}
