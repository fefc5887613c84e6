/** A directory belongs to one cluster. These checks come before any change of its hosts or members. */
import { existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { askAny, askEach, within } from "../../admin/ask.js";
import { LOOK_MS, type StatusRow } from "../../admin/status.js";
import type { v1 } from "../../wire/index.js";
import { findContextFile, readContextFile } from "../context-file.js";
import type { CliContext } from "../context.js";
import { shown } from "../local-directory.js";
import type { ClusterDirectory } from "./cluster-directory.js";
import type { Plan } from "./plan.js";
import { unfit } from "./this-host.js";
import { findDirectory, isClusterDirectory, textOf, UID_FILE } from "./which-directory.js";

/** The page that says when each of the flags is right. A hint names no flag that can harm another cluster. */
export const WHICH_CLUSTER = "docs/reference/deploying/deploy.md#which-cluster";

/** The flags that let a command go on although the cluster is not as its directory says. */
export interface IdentityOptions {
  readonly adopt?: boolean;
  readonly ignoreMember?: readonly string[];
}

export interface Identified {
  /** Empty if no node that responds has one. */
  readonly uid: string;
  readonly members: readonly v1.IMemberRecord[];
}

type Origin = Pick<v1.INodeState, "name" | "clusterUid" | "formerUids">;

/** Throws unless the nodes that respond are the directory's cluster, and the plan has all its members. */
export async function identify(
  context: CliContext,
  directory: ClusterDirectory,
  plan: Plan,
  rows: readonly StatusRow[],
  { adopt, ignoreMember = [] }: IdentityOptions,
): Promise<Identified> {
  const responding = rows.filter(({ error }) => error === null);
  const at = (some: readonly StatusRow[]) => ({ ...context, endpoints: some.map(({ address }) => address) });
  const uid = clusterUidOf(
    await originsAt(at(responding)),
    adopt ? "" : directory.clusterUid,
    directory.path,
  );
  if (uid === "") return { uid, members: [] };
  const own = responding.filter(({ clusterUid }) => clusterUid === uid);
  const leading = own.filter(({ role }) => role === "leader");
  const { members } = await askAny(at(leading.length > 0 ? leading : own), "ListMembers", { stale: true });
  requireListed(directory, plan, members, ignoreMember);
  return { uid, members };
}

async function originsAt(context: CliContext): Promise<Origin[]> {
  const responses = await askEach(within(context, LOOK_MS), "GetStatus");
  return responses.flatMap((response) => ("value" in response ? response.value : []));
}

/** The uid of the nodes' cluster. That may have been restored or recovered from the `remembered` one, which is empty if any will do. */
export function clusterUidOf(nodes: readonly Origin[], remembered: string, directory: string): string {
  const former = nodes.flatMap(({ formerUids }) => formerUids ?? []);
  const [first, ...others] = nodes.filter(({ clusterUid }) => clusterUid && !former.includes(clusterUid));
  if (!first?.clusterUid) return "";
  const { name, clusterUid: uid } = first;
  const other = others.find(({ clusterUid }) => clusterUid !== uid);
  if (other !== undefined)
    throw unfit(
      `${name} and ${other.name} belong to different clusters (${short(uid)} and ${short(other.clusterUid)})`,
      "correct the addresses in cluster.yaml, or stop the node that is in the wrong cluster",
    );
  if (remembered === "" || remembered === uid || former.includes(remembered)) return uid;
  throw unfit(
    `${name} belongs to another cluster (${short(uid)}) than ${shown(directory)} (${short(remembered)})`,
    `check the addresses in cluster.yaml. If the cluster has lost its data, see ${WHICH_CLUSTER}`,
  );
}

export const short = (uid: string | null | undefined): string => (uid ?? "").slice(0, 8);

/** A plan without a member would take that member out of the hosts' files. */
export function requireListed(
  directory: Pick<ClusterDirectory, "planFile">,
  { hosts }: Plan,
  members: readonly Pick<v1.IMemberRecord, "name">[],
  ignored: readonly string[],
): void {
  const known = [...hosts.map(({ name }) => name), ...ignored];
  const { name } = members.find((member) => member.name && !known.includes(member.name)) ?? {};
  if (name)
    throw unfit(
      `${name} is a member of the cluster, and ${shown(directory.planFile)} lacks it: this may be an old copy of the directory`,
      `use the copy in which add-host has added it. For a member that was added by hand, add --ignore-member ${name}`,
    );
}

/** For a command that takes its cluster from the context file, if that file is in a cluster's directory. */
export async function requireContextCluster(context: CliContext): Promise<void> {
  const file = findContextFile(process.env);
  if (file === undefined || !existsSync(file)) return;
  if (readContextFile(file).endpoints.join() !== context.endpoints.join()) return;
  if (!isClusterDirectory(dirname(realpathSync(file)))) return;
  const directory = findDirectory("set HOLDFAST_CONTEXT to its context.yaml");
  const uid = textOf(join(directory, UID_FILE));
  if (uid !== "") clusterUidOf(await originsAt(context), uid, directory);
}
