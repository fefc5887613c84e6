import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { userOf } from "../admin/records.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type AskedCluster, askAny, askInTurn, REPEAT_AFTER_MS } from "../admin/ask.js";
import { count, duration, hex } from "../wire/format.js";
import { list } from "./headline.js";
import type { Change, Plan } from "./picture.js";

/** What a change would do now. */
export function plan(context: AskedCluster, change: Change): Promise<Plan> {
  return CHANGES[kindOf(change)].plan(context, change);
}

/** Does it, if the world is still the one that the plan was made for; `person` stands in the record. */
export async function carryOut(context: AskedCluster, change: Change, person: string): Promise<void> {
  await CHANGES[kindOf(change)].run(context, change, person);
}

interface Kind {
  plan(context: AskedCluster, change: Change): Promise<Plan>;
  run(context: AskedCluster, change: Change, requestedBy: string): Promise<unknown>;
}

const CHANGES: Record<Change["kind"], Kind> = {
  move: {
    async plan(context, { target }) {
      const made = await askAny(context, "PlanTransfer", moveOf(target));
      const [item] = made.items;
      return {
        title: `Move this client to another node?`,
        facts: [
          ["From", item?.from ?? ""],
          ["To", item?.to ?? ""],
          ["Moves", "all its open files and locks"],
          [
            "Client pause",
            made.expectedFreezeMs ? `about ${duration(made.expectedFreezeMs)}` : "not measured yet",
          ],
          ...made.notes.map((note): [string, string] => ["Note", note]),
        ],
        blockers: made.blockers,
        button: `Move it to ${item?.to ?? "another node"}`,
        hash: made.hash,
      };
    },
    run: transfer(moveOf),
  },
  drain: {
    async plan(context, { target }) {
      const made = await askAny(context, "PlanTransfer", drainOf(target));
      const items = made.items;
      const { nodes } = await askAny(context, "ListNodes", { id: target });
      if (nodes[0]?.foreign) return serverDrain(target, made);
      const to = [...new Set(items.map((item) => item.to))].filter((name) => name !== "").sort();
      return {
        title: `Drain ${target}?`,
        facts: [
          [
            "Moves",
            items.length === 0
              ? "nothing: it has no sessions"
              : `${count(items.length, "session")}, to ${list(to)}`,
          ],
          [
            "Client pause",
            made.expectedFreezeMs ? `about ${duration(made.expectedFreezeMs)}` : "not measured yet",
          ],
          ["Afterwards", `${target} gets no new sessions until you uncordon it`],
        ],
        blockers: made.blockers,
        button: items.length === 0 ? `Drain ${target}` : `Move ${count(items.length, "session")}`,
        hash: made.hash,
      };
    },
    run: transfer(drainOf),
  },
  "take-back": {
    plan: async (_context, { target }) => ({
      title: `Uncordon ${target}?`,
      facts: [["Afterwards", `${target} gets new sessions again; moved sessions do not move back`]],
      blockers: [],
      button: `Uncordon ${target}`,
      hash: "",
    }),
    async run(context, { target, reason }, requestedBy) {
      const request = { node: target, cordoned: false, draining: false, reason, requestedBy };
      const result = await askInTurn(context, "ScheduleNode", request);
      if (result.error) throw HoldfastError.fromDetail(result.error);
    },
  },
  lead: {
    plan: async (_context, { target }) => ({
      title: `Make ${target} the leader?`,
      facts: [
        ["Changes", "the Raft leader"],
        ["Sessions", "stay where they are"],
      ],
      blockers: [],
      button: `Make ${target} the leader`,
      hash: "",
    }),
    run: (context, { target, reason }) => askInTurn(context, "MoveLeader", { to: target, reason }),
  },
  close: {
    async plan(context, { target }) {
      const { handles, sessions } = await askAny(context, "ListHandles", { id: target });
      const [handle] = handles;
      if (handle === undefined)
        throw new HoldfastError(ErrorCode.UNKNOWN_HANDLE, "the file is already closed", {
          next: "close this dialog",
        });
      const session = sessions.find(({ id }) => id === handle.sessionId);
      const locks = handle.locks.length;
      const user = userOf(handle, session);
      return {
        title: `Close this file of ${user || session?.clientName || "a client"}?`,
        facts: [
          ["File", `${handle.share}:/${handle.path}`],
          ["Node", session?.owner ?? ""],
          ["Releases", locks === 0 ? "no locks" : count(locks, "lock")],
          ["The client", "gets an error at its next call, and may lose unsaved data"],
        ],
        blockers: [],
        button: "Close the file",
        hash: hex(handle.id),
      };
    },
    async run(context, { target, reason }, requestedBy) {
      const handleId = Buffer.from(target, "hex");
      const request = { handleId, reason, requestedBy };
      const result = await askInTurn(context, "CloseHandle", request);
      if (result.error) throw HoldfastError.fromDetail(result.error);
    },
  },
};

function serverDrain(server: string, { items, blockers, hash }: Decoded<v1.ITransferPlan>): Plan {
  const keys = items[0]?.keys ?? 0;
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
    hash,
  };
}

function kindOf({ kind }: Change): Change["kind"] {
  if (Object.hasOwn(CHANGES, kind)) return kind;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "there is no such change");
}

function drainOf(node: string): v1.ITransferRequest {
  return { node, drain: true };
}

function moveOf(session: string): v1.ITransferRequest {
  return { sessionId: Number(session) };
}

function transfer(of: (target: string) => v1.ITransferRequest): Kind["run"] {
  return (context, { target, reason, hash, id }, requestedBy) => {
    const request = { ...of(target), planHash: hash, reason, requestedBy, operationId: id };
    return askInTurn(context, "Transfer", request, REPEAT_AFTER_MS);
  };
}
