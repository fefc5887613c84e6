import type { v1 } from "../wire/index.js";
import { FROM_RECORD, type KeptEvent } from "../wire/notable-events.js";

/**
 * Events for the failovers and transfers that precede this node's kept events, as after a restart or a snapshot. Each
 * replicated record gives one event, labelled as such, in revision order.
 * @param from the requested revision; zero: all
 * @param before the revision of the oldest kept event; later records are omitted
 */
export function pastFailovers(
  records: Iterable<v1.IFailoverRecord>,
  from: number,
  before: number,
): KeptEvent[] {
  const past: KeptEvent[] = [];
  for (const record of records) {
    const revision = Number(record.revision ?? 0);
    if (revision === 0 || revision < from || revision >= before) continue;
    const to = (record.to ?? []).join(", ");
    past.push({
      revision,
      clusterTimeMs: Number(record.begunMs ?? 0),
      wallMs: Date.parse(record.wallTime ?? "") || 0,
      kind: "failover",
      subject: FROM_RECORD,
      text: `failover ${record.id}: ${record.kind} from ${record.from}${to === "" ? "" : ` to ${to}`}, ${record.cause} (from the record)`,
    });
  }
  return past.sort((a, b) => Number(a.revision) - Number(b.revision));
}
