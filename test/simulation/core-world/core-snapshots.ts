import type { Message, RaftStatus, SnapshotMeta } from "../../../src/raft/index.js";
import { type Simulation, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { CoreNode, NodeEvents } from "./core-node.js";
import type { RegisterState } from "./register-state.js";

const OFFERS_KEPT = 64;

/** The snapshots that one member offers to its core, sends to others and gets from them. */
export class CoreSnapshots {
  private readonly offered = new Map<number, RegisterState>();
  private readonly arrived = new Map<string, RegisterState>();
  /** In progress from here, by receiver. */
  private readonly sending = new Map<number, number>();

  constructor(
    private readonly node: CoreNode,
    private readonly sim: Simulation,
    private readonly prng: Prng,
    private readonly events: NodeEvents,
  ) {}

  clear(): void {
    this.offered.clear();
    this.arrived.clear();
    this.sending.clear();
  }

  /** The present state may be sent to members that are behind the log. */
  offer(): void {
    const { state } = this.node;
    this.offered.set(state.index, state);
    if (this.offered.size > OFFERS_KEPT) this.offered.delete(this.offered.keys().next().value as number);
    this.node.member?.offerSnapshot({
      index: state.index,
      term: state.term,
      confState: state.confState,
      confIndex: state.confIndex,
    });
  }

  receive({ index, term }: SnapshotMeta, state: RegisterState): void {
    this.arrived.set(`${index}/${term}`, state);
  }

  received({ index, term }: SnapshotMeta): RegisterState | null {
    return this.arrived.get(`${index}/${term}`) ?? null;
  }

  installed(state: RegisterState): void {
    for (const [key, other] of this.arrived) if (other.index <= state.index) this.arrived.delete(key);
    this.offered.clear();
    this.offer();
  }

  send(meta: SnapshotMeta, message: Message): void {
    const { node, prng, sim } = this;
    const state = this.offered.get(meta.index) ?? null;
    if (state === null)
      throw new Error(`member ${node.id} sends snapshot ${meta.index}, which was not offered`);
    sim.tally.situation("snapshot sent");
    const ok = !prng.chance(node.settings.snapshotFailRate);
    this.sending.set(message.to, meta.index);
    const report = node.alive(() => {
      this.sending.delete(message.to);
      node.member?.reportSnapshot(message.to, ok);
      node.endInput();
    });
    const delay = prng.below(node.settings.snapshotMaxUs) + 100;
    const { life } = node;
    sim.after(delay, () => {
      if (ok) {
        if (node.life === life) this.events.send(node, message, state);
      } else sim.tally.fault("snapshot transfer failed");
      sim.after(prng.below(5000), report);
    });
  }

  /** What a peer needs after the snapshot that it is just receiving must stay in the log (lesson L42). */
  checkTail(status: RaftStatus, reached: number): void {
    for (const { id, state } of status.progress) {
      const index = this.sending.get(id);
      if (state !== "snapshot" || index === undefined || reached <= index) continue;
      throw new Violation(
        "log tail kept",
        `leader ${this.node.id} forgets its log to ${reached} while member ${id} receives snapshot ${index}`,
      );
    }
  }
}
