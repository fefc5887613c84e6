import type { Replica } from "../replica/index.js";
import { supports } from "../state/index.js";

/** Records the name of each certificate that this node sees, so that its group owns its names at every node. */
export class SeenGroups {
  /** By name: whether a proposal is in flight. The CA bounds their number. */
  private readonly unrecorded = new Map<string, boolean>();

  constructor(private readonly replica: Pick<Replica, "state" | "propose">) {}

  /** The proposal precedes those of the certificate's first call. */
  saw(name: string): void {
    if (this.replica.state.hasGroup(name) || this.unrecorded.has(name)) return;
    this.unrecorded.set(name, false);
    this.record(name);
  }

  /** A stream may have begun before the cluster had its version or a leader, and its client may make no other call. */
  tick(): void {
    for (const [name, isInFlight] of this.unrecorded) if (!isInFlight) this.record(name);
  }

  private record(name: string): void {
    if (!supports(this.replica.state.cluster(), "groupNames")) return;
    this.unrecorded.set(name, true);
    void this.replica.propose({ noteGroup: { name } }).then(({ error, revision }) => {
      // With a revision, the state has rejected the name, and would do so again.
      if (!error) this.unrecorded.delete(name);
      else if (!revision) this.unrecorded.set(name, false);
    });
  }
}
