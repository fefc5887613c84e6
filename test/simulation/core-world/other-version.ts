import { Message, MessageKind, NO_LIMIT } from "../../../src/raft/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { Tally } from "../../../src/testing/sim/index.js";
import type { CoreNode } from "./core-node.js";
import type { ExtraFaults } from "./extra-faults.js";

/** Makes members send, now and then, what one of another version might send: as true, and less to the point. */
export class OtherVersion {
  constructor(
    private readonly faults: ExtraFaults,
    private readonly prng: Prng,
    private readonly tally: Tally,
  ) {}

  send(node: CoreNode, message: Message): Message {
    if (message.kind === MessageKind.Append) return this.backward(node, message);
    if (message.kind === MessageKind.AppendResponse && message.reject) return this.blunted(message);
    return message;
  }

  /**
   * An append may be any piece of its leader's log. One that ends before the logs part leaves a follower with a tail
   * that the append says nothing about (lesson L10).
   */
  private backward(node: CoreNode, message: Message): Message {
    const { backwardAppendRate } = this.faults;
    if (backwardAppendRate === 0 || !this.prng.chance(backwardAppendRate)) return message;
    const status = node.member?.status();
    if (status === undefined || status.role !== "leader" || status.term !== message.term) return message;
    const back = this.prng.between(1, 4);
    const index = message.index - back;
    if (index < status.firstIndex) return message;
    const [previous, ...entries] =
      node.member?.entries(index, index + this.prng.between(1, back), NO_LIMIT) ?? [];
    this.tally.fault("append from further back");
    return altered(message, { index, logTerm: previous?.term ?? 0, entries });
  }

  /** A rejection may name any lower place where the logs could agree. */
  private blunted(message: Message): Message {
    const { bluntHintRate } = this.faults;
    if (bluntHintRate === 0 || message.rejectHint === 0) return message;
    if (!this.prng.chance(bluntHintRate)) return message;
    this.tally.fault("rejection with a lower hint");
    const rejectHint = Math.max(0, message.rejectHint - this.prng.between(1, 4));
    return altered(message, { rejectHint, logTerm: 0 });
  }
}

function altered(message: Message, changes: Partial<Message>): Message {
  const copy = new Message(message.kind, message.from, message.to, message.term);
  return Object.assign(copy, message, changes);
}
