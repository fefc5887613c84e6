import type { Scheduler, Timer } from "../../runtime/api.js";
import { EventKind, type StateView } from "../../state/index.js";
import type { v1 } from "../../wire/index.js";
import { isOwner, type Server } from "./messages.js";

export const KEY_EVENTS = [
  EventKind.keyMoved,
  EventKind.keyRecalled,
  EventKind.keyReleased,
  EventKind.keyRemoved,
  EventKind.keyExpired,
];

/** A server may gain a million keys at once. They are told at a rate that a slow reader keeps up with, or its renewals would wait. */
const GAINS_PER_SLICE = 250;
const SLICE_MS = 50;

/** Tells one server of the keys that it gains and loses, and of those that are recalled. */
export class KeyNotices {
  private readonly gains = new Set<string>();
  private timer: Timer | null = null;

  constructor(
    private readonly server: Server,
    private readonly cluster: { readonly state: StateView },
    private readonly scheduler: Scheduler,
    private readonly stream: { write(notice: v1.IKeysReply): unknown; readonly writableNeedDrain: boolean },
  ) {
    for (const head of cluster.state.keyHeads(server.node)) this.gained(head.key);
  }

  take({ kind, key: record }: v1.IEvent): void {
    if (!record) return;
    const [key, epoch, isOwn] = [record.key ?? "", record.epoch ?? 0, isOwner(this.server, record)];
    if (kind === EventKind.keyMoved) {
      // The event has the record of the new owner, whose epoch is greater than all before.
      if (isOwn) this.gained(key);
      else this.stream.write({ lost: { key, epoch: epoch - 1 } });
    } else if (isOwn)
      this.stream.write(
        kind === EventKind.keyRecalled ? { recalled: { key, epoch } } : { lost: { key, epoch } },
      );
  }

  gained(key: string): void {
    this.gains.add(key);
    this.timer ??= this.scheduler.after(0, () => this.tellGains());
  }

  close(): void {
    this.timer?.cancel();
    this.gains.clear();
  }

  private tellGains(): void {
    let left = this.stream.writableNeedDrain ? 0 : GAINS_PER_SLICE;
    for (const key of this.gains) {
      if (left-- === 0) break;
      this.gains.delete(key);
      const record = this.cluster.state.key(key);
      if (isOwner(this.server, record)) this.stream.write({ gained: { key, epoch: record?.epoch ?? 0 } });
    }
    this.timer = this.gains.size === 0 ? null : this.scheduler.after(SLICE_MS, () => this.tellGains());
  }
}
