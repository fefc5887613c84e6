import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Session } from "../../client/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { askAny, askInTurn, REPEAT_AFTER_MS, within } from "../../admin/ask.js";
import { leaderOf } from "../../admin/status.js";
import { requestedBy } from "../commands/schedule.js";
import type { CliContext } from "../context.js";
import { pollUntil } from "./wait.js";

const REASON = "holdfast check failover";
const LEADER_MOVES_MAX = 5;

/** Longest wait for the cluster to say that the harm is over. */
const OVER_WITHIN_MS = 30_000;

/** One thing that the check does to the cluster; from when it resolves, answered calls show that the cluster has got over it. */
export interface Harm {
  readonly name: string;
  /** In words, for who has to agree to it. */
  readonly how: "planned" | "with kill -9" | "stopped gracefully";
  /** It ends a process: wants every node well before it. */
  readonly kills: boolean;
  run(session: Session): Promise<void>;
}

/** A planned handover of the leadership. */
export const moveLeadership = (context: CliContext): Harm => ({
  name: "leader move",
  how: "planned",
  kills: false,
  run: () => moveLeader(context, ""),
});

/** Raft aborts a transfer after one election timeout, which a busy cluster can miss. */
async function moveLeader(context: CliContext, to: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await askInTurn(context, "MoveLeader", { to, reason: REASON }));
    } catch (error) {
      const { code } = HoldfastError.from(error);
      if (code === ErrorCode.NO_CHANGE) return;
      const mayPass = code === ErrorCode.PRECONDITION_FAILED || code === ErrorCode.OUTCOME_UNKNOWN;
      if (!mayPass || attempt === LEADER_MOVES_MAX) throw error;
    }
  }
}

/** A planned transfer of the session to another node. */
export const moveSession = (context: CliContext): Harm => ({
  name: "transfer",
  how: "planned",
  kills: false,
  async run(session) {
    const { nodes } = await askAny(context, "ListNodes", {});
    const target = nodes.find(
      (node) =>
        node.status === v1.NodeStatus.NODE_UP &&
        node.cordoned !== true &&
        node.foreign !== true &&
        node.name !== session.owner,
    );
    if (target === undefined)
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, "there is no other node to take the session", {
        next: "holdfast nodes",
      });
    const id = randomUUID();
    const request = { sessionId: Number(session.id), to: target.name, operationId: id };
    const named = { ...request, reason: REASON, requestedBy: requestedBy() };
    await askInTurn(context, "Transfer", named, REPEAT_AFTER_MS);
    const next = `holdfast ops show ${id}`;
    const operation = await pollUntil("the transfer ends", OVER_WITHIN_MS, next, async () => {
      const reply = await askAny(context, "ListOperations", { id });
      return reply.operations.find((each) => each.state !== "running");
    });
    if (operation.state !== "done")
      throw new HoldfastError(ErrorCode.UNSUCCESSFUL, `the transfer ${operation.state}: ${operation.error}`, {
        next,
      });
  },
});

/** kill -9 of the node that leads. Nobody is asked who follows it: the probe's next locks are answered only when another one leads. */
export const killLeader = (context: CliContext, data: string): Harm => ({
  name: "kill leader",
  how: "with kill -9",
  kills: true,
  async run() {
    const leader = await leaderName(context);
    process.kill(nodePid(data, leader), "SIGKILL");
  },
});

/** kill -9 of the node that owns the session. Over when the client has it at another owner or epoch. */
export const killOwner = (data: string): Harm => ({
  name: "kill owner",
  how: "with kill -9",
  kills: true,
  run: (session) => endOwner(data, session, "SIGKILL"),
});

/** The same while that node leads as well: lease and leader are lost in one. */
export const killBoth = (context: CliContext, data: string): Harm => ({
  name: "kill owner that leads",
  how: "with kill -9",
  kills: true,
  async run(session) {
    const to = session.owner;
    if ((await leaderName(context)) !== to) await moveLeader(context, to);
    await endOwner(data, session, "SIGKILL");
  },
});

/** What a service manager does to restart the node that owns the session. */
export const restartOwner = (data: string): Harm => ({
  name: "restart owner",
  how: "stopped gracefully",
  kills: true,
  run: (session) => endOwner(data, session, "SIGTERM"),
});

async function endOwner(data: string, session: Session, signal: NodeJS.Signals): Promise<void> {
  const { owner, epoch } = session;
  process.kill(nodePid(data, owner), signal);
  await pollUntil("the session has moved", OVER_WITHIN_MS, "holdfast nodes", () =>
    session.epoch > epoch ? true : undefined,
  );
}

async function leaderName(context: CliContext): Promise<string> {
  const leader = await leaderOf(within(context, 500));
  if (leader !== undefined) return leader;
  throw new HoldfastError(ErrorCode.NO_QUORUM, "there is no leader", { next: "holdfast status" });
}

/** The pid of a node of this host. Rejects one that runs something else: the file may be older than its process. */
export function nodePid(data: string, node: string): number {
  const file = join(data, node, "pid");
  const next =
    "name the directory of `holdfast up` with --data; nodes on other hosts cannot be killed from here";
  let pid: number;
  let line: string;
  try {
    pid = Number(readFileSync(file, "utf8").trim());
    line = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
  } catch (error) {
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${file} does not name the process of ${node}: ${(error as Error).message}`,
      { next, cause: error },
    );
  }
  const directory = join(resolve(data), node);
  if (!Number.isInteger(pid) || pid <= 1 || !line.includes(" node ") || !line.includes(directory))
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `process ${pid} of ${file} is not a node with its data directory at ${directory}`,
      { next },
    );
  return pid;
}
