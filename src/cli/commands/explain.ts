import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { askAny, askEach, within } from "../../admin/ask.js";
import { usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { CODES } from "../explain/codes.js";
import { duration, localTime, printable, time } from "../../wire/format.js";
import { isForPrograms, printResponse, printDocument, renderTable, type Column } from "../output.js";
import { explainCondition } from "../explain/conditions.js";
import { explainLock } from "../explain/lock.js";
import { ENTRY_COLUMNS, entriesOf, type EntryRow } from "./key-entries.js";

/** What the cluster explains; anything else is an error code. */
const KINDS: readonly string[] = ["session", "handle", "key", "lock", "node", "leader"];

/** `holdfast explain session|handle|key|lock|node ID`, `explain leader`, `explain CODE`. */
export async function explain(
  context: CliContext,
  what: string,
  id: string | undefined,
  withEntries = false,
): Promise<number> {
  if (withEntries && what !== "key")
    throw usageError("only a resume key has entries", "holdfast explain key KEY --entries");
  if (!KINDS.includes(what)) {
    if (id !== undefined) throw usageError(`explain ${what} ${id}: there is no such kind`, USAGE);
    return explainCondition(context, what) ?? explainCode(context, what);
  }
  if (what !== "leader" && id === undefined)
    throw usageError(`explain ${what} requires an id`, `holdfast ${what}s`);
  if (what === "leader" && id !== undefined)
    throw usageError(`explain leader takes no id, but got "${id}"`, "holdfast explain leader");
  if (what === "lock" && id !== undefined) {
    const { lines, summary, next } = explainLock(id, await askAny(context, "GetLock", { name: id }));
    const items = lines.map((text): StepRow => ({ revision: null, agoMs: null, time: null, text }));
    const text = [...lines, summary, `Next: ${next}`].map((line) => printable(line)).join("\n");
    printResponse(context, { kind: "Explanation", of: what, id, summary, next, items }, text);
    return EXIT.ok;
  }
  // Only the leader knows why it stood for election.
  const cluster = what === "leader" ? { ...context, endpoints: await leaderFirst(context) } : context;
  const reply = await askAny(cluster, "Explain", { kind: what, id: id ?? "", stale: context.stale });
  print(context, what, id ?? "", reply, withEntries ? await entriesOf(context, id ?? "") : undefined);
  return EXIT.ok;
}

const USAGE =
  "holdfast explain session|handle|key|lock|node ID, holdfast explain leader, holdfast explain CODE";

interface StepRow {
  readonly revision: number | null;
  readonly agoMs: number | null;
  /** RFC 3339; null where it is not known. */
  readonly time: string | null;
  readonly text: string;
}

function when(row: StepRow): string {
  if (row.time !== null) return localTime(Date.parse(row.time));
  return row.agoMs === null ? "-" : `${duration(row.agoMs)} ago`;
}

const COLUMNS: readonly Column<StepRow>[] = [
  { title: "REVISION", right: true, show: (row) => row.revision },
  { title: "WHEN", show: when },
  { title: "WHAT", text: true, show: (row) => row.text },
];

function print(
  context: CliContext,
  what: string,
  id: string,
  reply: Decoded<v1.IExplainReply>,
  entries?: readonly EntryRow[],
): void {
  const steps = reply.steps.map(
    (step): StepRow => ({
      revision: step.revision === 0 ? null : step.revision,
      agoMs: step.clusterTimeMs === 0 ? null : Math.max(0, reply.clusterTimeMs - step.clusterTimeMs),
      time: time(step.wallMs),
      text: step.text,
    }),
  );
  const summary = reply.summary;
  const next = reply.next;
  if (isForPrograms(context)) {
    printDocument(context, {
      kind: "Explanation",
      of: what,
      id,
      summary,
      next,
      items: steps,
      ...(entries && { entries }),
    });
    return;
  }
  if (steps.length > 0) context.out(`${renderTable(COLUMNS, steps, false, context.width)}\n`);
  if (entries) context.out(`${renderTable(ENTRY_COLUMNS, entries, false, context.width)}\n`);
  context.out(`${printable(summary)}\nNext: ${printable(next)}`);
}

async function leaderFirst(context: CliContext): Promise<readonly string[]> {
  const responses = await askEach(within(context, 2_000), "GetStatus");
  const leads = responses.filter((each) => "value" in each && each.value.role === "leader");
  const responded = responses.filter((each) => "value" in each && !leads.includes(each));
  const rest = responses.filter((each) => "error" in each);
  return [...leads, ...responded, ...rest].map((each) => each.address);
}

/** `holdfast explain CODE`: a name, a unique beginning of one, or the number. Asks no node. */
function explainCode(context: CliContext, text: string): number {
  const name = codeName(text);
  const { means, caller, next } = CODES[name];
  printResponse(
    context,
    { kind: "ErrorCode", code: name, number: ErrorCode[name], means, caller, next },
    `${name} (${ErrorCode[name]}): ${means}\nCaller: ${caller}\nNext: ${next}`,
  );
  return EXIT.ok;
}

function codeName(text: string): keyof typeof CODES {
  const names = Object.keys(CODES) as (keyof typeof CODES)[];
  const wanted = text.toUpperCase().replaceAll("-", "_");
  const exact = names.find((name) => name === wanted || String(ErrorCode[name]) === text);
  if (exact !== undefined) return exact;
  const found = names.filter((name) => wanted !== "" && name.startsWith(wanted));
  const [first, ...more] = found;
  if (first !== undefined && more.length === 0) return first;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    found.length > 0
      ? `codes that begin with ${wanted}: ${found.join(", ")}`
      : `${JSON.stringify(text)} is neither an error code nor something to explain`,
    { next: USAGE },
  );
}
