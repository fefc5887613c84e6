import { limits } from "../src/wire/limits.js";
import { figure, table } from "./markdown.js";
import { spread } from "./results.js";
import { median } from "./samples.js";

/** CPU time in ms of one operation at each of three nodes, in one round. */
export interface Cost {
  readonly work: string;
  /** The follower that has the client. */
  readonly server: number;
  readonly leader: number;
  readonly follower: number;
}

const ROLES = ["server", "leader", "follower"] as const;
type Role = (typeof ROLES)[number];

/** The assumptions of docs/operating/sizing.md. */
const BUDGET_MS_PER_SECOND = 500;
const OPERATIONS_PER_USER_SECOND = 0.2;

/** The measured table of docs/operating/sizing.md, and the one that is derived from it. */
export function sizingTables(costs: readonly Cost[]): [string[], string[]] {
  const works = [...new Set(costs.map(({ work }) => work))];
  const roundsOf = (work: string, role: Role) =>
    costs.filter((cost) => cost.work === work).map((cost) => cost[role]);
  const meanOf = (role: Role) =>
    works.reduce((sum, work) => sum + median(roundsOf(work, role)), 0) / works.length;
  const mean = { server: meanOf("server"), leader: meanOf("leader"), follower: meanOf("follower") };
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
      [
        ...works.map((work) => [work, ...ROLES.map((role) => spread(roundsOf(work, role), "ms"))]),
        ["mean", ...ROLES.map((role) => figure(mean[role], "ms"))],
      ],
    ),
    table(["nodes", "planned load", "users", "where the Raft group ends"], [3, 5, 9].map(derived)),
  ];
}
