import { limits } from "../src/wire/limits.js";
import { figure, table } from "./markdown.js";

/** CPU time in ms of one operation at each of three nodes. */
export interface Cost {
  readonly work: string;
  /** The follower that has the client. */
  readonly server: number;
  readonly leader: number;
  readonly follower: number;
}

/** The assumptions of docs/sizing.md. */
const BUDGET_MS_PER_SECOND = 500;
const OPERATIONS_PER_USER_SECOND = 0.2;

/** The measured table of docs/sizing.md, and the one that is derived from it. */
export function sizingTables(costs: readonly Cost[]): [string[], string[]] {
  const meanOf = (role: "server" | "leader" | "follower") =>
    costs.reduce((sum, cost) => sum + cost[role], 0) / costs.length;
  const mean = {
    work: "mean",
    server: meanOf("server"),
    leader: meanOf("leader"),
    follower: meanOf("follower"),
  };
  const serve = mean.server - mean.follower;
  const replicate = Math.max(0, mean.leader - mean.follower) / 2;
  const derived = (nodes: number) => {
    const logMs = mean.follower + replicate * (nodes - 1);
    const rate = BUDGET_MS_PER_SECOND / (logMs + serve / (nodes - 1));
    const users = Math.min(rate / OPERATIONS_PER_USER_SECOND, limits.smbConnectionsMax * (nodes - 1));
    const rounded = (value: number) => figure(Number(value.toPrecision(2)));
    return [String(nodes), `${rounded(rate)} ops/s`, rounded(users), `${rounded(1_000 / logMs)} ops/s`];
  };
  return [
    table(
      ["CPU time of", "the follower that serves it", "the leader", "the other follower"],
      [...costs, mean].map(({ work, server, leader, follower }) => [
        work,
        ...[server, leader, follower].map((ms) => figure(ms, "ms")),
      ]),
    ),
    table(["nodes", "planned load", "users", "where the Raft group ends"], [3, 5, 9].map(derived)),
  ];
}
