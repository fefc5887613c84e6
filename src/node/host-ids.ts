/** The setting `hostIds`: how a node reaches its name service and its peers, and what it tells of a user's ids. */
import { askEach } from "../admin/ask.js";
import type { ClusterAccounts } from "../auth/accounts.js";
import { HostIds, type Known, type KnownAtNode, type Query } from "../auth/host/host-ids.js";
import { LOOKUP_TIMEOUT_MS, NameService } from "../auth/host/name-service.js";
import type { Users } from "../auth/users/users.js";
import { Launcher } from "../fence/launcher.js";
import type { Runtime } from "../runtime/api.js";
import { v1 } from "../wire/index.js";
import type { NodeConfig } from "./config.js";
import { isQualified } from "./principals.js";
import { type Condition, condition, ofShare } from "../wire/conditions.js";

/** A peer whose lookup times out still responds, with its last ids. */
const PEER_TIMEOUT_MS = LOOKUP_TIMEOUT_MS + 2_000;
const NOT_SET = "not a local account, and hostIds is not set";

/** Call it before any share is opened: see `Launcher`. */
export function openHostIds(
  config: NodeConfig,
  runtime: Runtime,
  nodes: () => Iterable<v1.INodeRecord>,
): { readonly hostIds?: HostIds; readonly close: () => void } {
  if (!config.hostIds || !config.roles.includes("file-node")) return { close() {} };
  const launcher = new Launcher();
  const hostIds = new HostIds({
    runtime,
    nameService: new NameService(launcher.run, !!config.domain?.winbind),
    askPeers: (query) =>
      askNodes(
        [...nodes()].filter(({ name }) => name !== config.name),
        query,
      ),
  });
  return {
    hostIds,
    close() {
      hostIds.close();
      launcher.close();
    },
  };
}

async function askNodes(nodes: readonly v1.INodeRecord[], query: Query): Promise<KnownAtNode[]> {
  const endpoints = nodes
    .filter(({ status, foreign }) => status === v1.NodeStatus.NODE_UP && !foreign)
    .map(({ grpcAddress }) => grpcAddress ?? "");
  const responses = await askEach({ endpoints, timeoutMs: PEER_TIMEOUT_MS }, "LookUpIds", query);
  return responses.flatMap((response) => {
    if (!("value" in response) || response.value.local) return [];
    const { name, found, uid, gid, gids, problem } = response.value;
    return { node: name, ids: found ? { uid, gid, gids } : undefined, problem };
  });
}

export interface LookUpParts {
  readonly config: Pick<NodeConfig, "name" | "roles">;
  readonly users: Pick<Users, "find">;
  readonly accounts: Pick<ClusterAccounts, "identityOf">;
  readonly hostIds: HostIds | undefined;
}

/** Admin.LookUpIds. A local account hides the host's account of that name. */
export async function lookUpIds(
  parts: LookUpParts,
  { user, sid }: v1.ILookUpIdsRequest,
): Promise<v1.ILookUpIdsReply> {
  const { name, roles } = parts.config;
  const reply = await ofUser(parts, { user: user ?? "", sid: sid ?? "" });
  return { ...reply, name, servesFiles: roles.includes("file-node") };
}

async function ofUser({ users, accounts, hostIds }: LookUpParts, query: Query): Promise<v1.ILookUpIdsReply> {
  const replyOf = ({ ids, problem }: Known) => ({
    ...ids,
    gids: [...(ids?.gids ?? [])],
    found: !!ids,
    problem,
  });
  const local = isQualified(query.user) ? null : users.find(query.user);
  if (local === null) return hostIds ? replyOf(await hostIds.lookUp(query)) : { problem: NOT_SET };
  const ids = accounts.identityOf(local.principal).posix;
  return { ...replyOf({ ids, problem: ids ? "" : "a local user without a uid" }), local: true };
}

/** Without the setting, one domain user can delete another's files. */
export function hostIdsWarnings({
  domain,
  hostIds,
  shares,
}: Pick<NodeConfig, "domain" | "hostIds" | "shares">): Condition[] {
  if (domain === undefined || hostIds) return [];
  return shares
    .filter(({ modes }) => modes)
    .map(({ name }) =>
      condition(
        "HOST_IDS_FAULT",
        `share ${name} has modes, and without hostIds all users of ${domain.name} are the same nobody there. See docs/operating/domain.md`,
        ofShare(name),
      ),
    );
}
