import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { clientOf } from "../wire/handle-user.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type AskedCluster, askAny, askInTurn, REPEAT_AFTER_MS } from "../admin/ask.js";
import { count, duration } from "../wire/format.js";
import { close, closePlan } from "./closing.js";
import { type Draft, requireConfirmed } from "./confirmation.js";
import { list } from "./headline.js";
import { keyPlan, lockPlan, transferLock } from "./locks-and-keys.js";
import type { Change, Plan } from "./picture.js";

const FILES_NAMED = 3;

/** What a change would do now. */
export async function plan(context: AskedCluster, kind: string, target: string): Promise<Draft<Plan>> {
  const made = await CHANGES[kindOf(kind)].plan(context, target);
  return { ...made, blockers: blockersOnce(made.blockers ?? []) };
}

/**
 * Does it, if it still does what the dialog has shown; `person` stands in the record. Resolves with what the audit log is to
 * name besides the target.
 */
export async function carryOut(context: AskedCluster, change: Change, person: string): Promise<Details> {
  const present = await plan(context, change.kind, change.target);
  requireConfirmed(change.hash, present);
  const reason = change.reason.trim();
  if (present.needsReason && reason === "")
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "this needs a reason", { next: "type one" });
  const confirmed = { ...change, reason, state: present.state };
  return (await CHANGES[change.kind].run(context, confirmed, person)) ?? {};
}

/** A plan has a blocker for each session, and a node may have thousands. */
export function blockersOnce(blockers: readonly string[]): string[] {
  const alike = new Map<string, { first: string; times: number }>();
  for (const first of blockers) {
    const key = first.replace(/^session \d+/, "");
    const known = alike.get(key) ?? { first, times: 0 };
    alike.set(key, { ...known, times: known.times + 1 });
  }
  return [...alike.values()].map(({ first, times }) =>
    times === 1 ? first : `${first}, and the same for ${count(times - 1, "more session")}`,
  );
}

type Details = Readonly<Record<string, string>>;

/** A change with the `state` of the plan that was confirmed. */
export type Confirmed = Change & { readonly state: string };

interface Kind {
  plan(context: AskedCluster, target: string): Promise<Draft<Plan>>;
  run(context: AskedCluster, change: Confirmed, requestedBy: string): Promise<Details | void>;
}

const CHANGES: Record<Change["kind"], Kind> = {
  move: {
    async plan(context, target) {
      const made = await askAny(context, "PlanTransfer", moveOf(target));
      const [item] = made.items;
      const { handles, sessions } = await askAny(context, "ListHandles", {
        filterSession: Number(target),
        limit: FILES_NAMED + 1,
      });
      const [first] = handles;
      const client = first === undefined ? "this client" : clientOf(first, sessions[0]);
      const files = handles.map(({ share, path }, i) => (i === FILES_NAMED ? "more" : `${share}:/${path}`));
      return {
        title: `Move ${client} to another node?`,
        facts: [
          ["From", item?.from ?? ""],
          ["To", item?.to ?? ""],
          ["Open files", files.length === 0 ? "none" : list(files)],
          [
            "Client pause",
            made.expectedFreezeMs ? `about ${duration(made.expectedFreezeMs)}` : "not measured yet",
          ],
          ...made.notes.map((note): [string, string] => ["Note", note]),
        ],
        blockers: made.blockers,
        harms: made.harms,
        button: `Move it to ${item?.to ?? "another node"}`,
        done: `The session of ${client} is being moved to ${item?.to}.`,
        state: made.hash,
      };
    },
    run: transfer(moveOf),
  },
  drain: {
    async plan(context, target) {
      const made = await askAny(context, "PlanTransfer", drainOf(target));
      const items = made.items;
      const { nodes, extras } = await askAny(context, "ListNodes", { id: target });
      if (nodes[0]?.foreign) return serverDrain(target, extras[0]?.keys ?? 0, made);
      const sessions = items.length || (extras[0]?.sessions ?? 0);
      const to = [...new Set(items.map((item) => item.to))].filter((name) => name !== "").sort();
      return {
        title: `Drain ${target}?`,
        facts: [
          [
            "Moves",
            sessions === 0 ? "nothing: it has no sessions" : `${count(sessions, "session")}, to ${list(to)}`,
          ],
          [
            "Client pause",
            made.expectedFreezeMs ? `about ${duration(made.expectedFreezeMs)}` : "not measured yet",
          ],
          ["Afterwards", `${target} gets no new sessions until you uncordon it`],
        ],
        blockers: made.blockers,
        harms: made.harms,
        button: items.length === 0 ? `Drain ${target}` : `Move ${count(items.length, "session")}`,
        done: `The drain of ${target} has begun.`,
        state: made.hash,
      };
    },
    run: transfer(drainOf),
  },
  "take-back": {
    plan: async (_context, target) => ({
      title: `Uncordon ${target}?`,
      facts: [["Afterwards", `${target} gets new sessions again; moved sessions do not move back`]],
      button: `Uncordon ${target}`,
      done: `${target} is uncordoned.`,
      state: "",
    }),
    async run(context, { target, reason }, requestedBy) {
      const request = { node: target, cordoned: false, draining: false, reason, requestedBy };
      const result = await askInTurn(context, "ScheduleNode", request);
      if (result.error) throw HoldfastError.fromDetail(result.error);
    },
  },
  lead: {
    plan: async (_context, target) => ({
      title: `Make ${target} the leader?`,
      facts: [
        ["Changes", "the Raft leader"],
        ["Sessions", "stay where they are"],
      ],
      button: `Make ${target} the leader`,
      done: `${target} is the leader.`,
      state: "",
    }),
    run: async (context, { target, reason }) =>
      void (await askInTurn(context, "MoveLeader", { to: target, reason })),
  },
  close: closing(false),
  "close-now": closing(true),
  "transfer-key": keyTransfer(false),
  "force-key": keyTransfer(true),
  "transfer-lock": lockTransfer(false),
  "force-lock": lockTransfer(true),
};

function closing(now: boolean): Kind {
  return {
    plan: (context, target) => closePlan(context, target, now),
    run: close,
  };
}

function keyTransfer(force: boolean): Kind {
  const of = (key: string) => ({ key, force });
  return {
    plan: async (context, target) =>
      keyPlan(target, force, await askAny(context, "PlanTransfer", of(target))),
    run: transfer(of),
  };
}

function lockTransfer(force: boolean): Kind {
  return {
    plan: (context, target) => lockPlan(context, target, force),
    run: (context, change, requestedBy) => transferLock(context, change, force, requestedBy),
  };
}

function serverDrain(
  server: string,
  keys: number,
  { blockers, hash }: Decoded<v1.ITransferPlan>,
): Draft<Plan> {
  return {
    title: `Drain ${server}?`,
    facts: [
      [
        "Moves",
        keys === 0 ? "no resume keys" : `${count(keys, "resume key")}, to the other servers of its group`,
      ],
      ["Afterwards", `${server} sends new clients to its peers until you uncordon it`],
    ],
    blockers,
    button: keys === 0 ? `Drain ${server}` : `Move ${count(keys, "key")}`,
    done: `The drain of ${server} has begun.`,
    state: hash,
  };
}

function kindOf(kind: string): Change["kind"] {
  if (Object.hasOwn(CHANGES, kind)) return kind as Change["kind"];
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "there is no such change");
}

function drainOf(node: string): v1.ITransferRequest {
  return { node, drain: true };
}

function moveOf(session: string): v1.ITransferRequest {
  return { sessionId: Number(session) };
}

function transfer(of: (target: string) => v1.ITransferRequest): Kind["run"] {
  return async (context, { target, reason, state, id }, requestedBy) => {
    const request = { ...of(target), planHash: state, reason, requestedBy, operationId: id };
    await askInTurn(context, "Transfer", request, REPEAT_AFTER_MS);
  };
}
