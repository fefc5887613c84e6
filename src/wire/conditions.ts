/**
 * Health as data. Each part of a node reports what is wrong with it by one method, `conditions()`, and
 * admin/cluster-health.ts adds what only a comparison of nodes shows. `status`, the console, the events and the metrics all
 * show that list.
 *
 * A new condition is one row in `CONDITIONS`. The shipped alerts select by severity, so they cover it already.
 */

/**
 * What a condition means for clients, the worst first.
 * - critical: clients cannot work. `status` exits with 4.
 * - error: clients work, but a node or a share is impaired. `status` exits with 3.
 * - warning: nothing is impaired yet, but an operator should act.
 * - note: an operator should know, and need not act.
 */
export const SEVERITIES = ["critical", "error", "warning", "note"] as const;
export type Severity = (typeof SEVERITIES)[number];

const row = (severity: Severity, means: string, next: string) => ({ severity, means, next });

/** Codes are an interface: alerts and scripts select by them. None may be the name of an error code. */
// biome-ignore format: one row for each code
export const CONDITIONS = {
  // The cluster as a whole.
  NO_NODE_RESPONDS: row("critical", "None of the endpoints responds, so nothing is known of the cluster.", "start the cluster, or correct --endpoints"),
  QUORUM_LOST: row("critical", "Fewer than a majority of the voters reach each other. Nothing can be opened, locked or changed.", "start the nodes that are down; if they are lost for good, see docs/operating/recovery.md"),
  NO_NODE_SERVES: row("critical", "Every file node is down, or lacks its lease or all its storage. Clients wait.", "repair what the nodes report"),
  NO_NODE_ACCEPTS_SESSIONS: row("critical", "Every node that is up is cordoned or drained. Programs cannot connect, so they open no file and take no lock.", "holdfast uncordon NODE"),
  KEYS_WITHOUT_SERVER: row("error", "A group has orphaned resume keys, and none of its servers is up. The clients of that group wait.", "start a server of the group; if it is gone for good, holdfast nodes remove SERVER --drop-keys"),
  NODE_UNREACHABLE: row("error", "A node does not respond. Its sessions fail over, and the cluster tolerates one failure less.", "systemctl status holdfast, on its host"),
  NODE_STOPPING: row("error", "A node is shutting down, and hands its sessions over.", "start it again when the work is done"),
  STOP_DELAYED: row("warning", "A node was asked to stop. It keeps serving, because the other voters would have no quorum without it.", "bring back the voters that are down; on Kubernetes, delete a broken pod"),
  CLUSTERS_MIXED: row("error", "The nodes that respond belong to different clusters.", "correct --endpoints, or the node's data directory"),
  VIRTUAL_IP_UNHELD: row("error", "No host has a virtual IP, so the clients that use it reach no node.", "systemctl status keepalived, on each host"),
  VIRTUAL_IP_DUPLICATED: row("error", "Several hosts have one virtual IP, which breaks clients' connections.", "allow VRRP (IP protocol 112) between the hosts"),
  FAILOVERS_PAUSED: row("warning", "An operator has paused failovers. The sessions of a node that is down wait for it.", "holdfast resume"),
  GRANTS_WAITING: row("warning", "After a restore or a recovery, no named lock or resume key is granted while a former holder may still count on it. Files are served.", "wait; if all former holders have stopped, holdfast resume-grants --now --reason TEXT"),
  KEY_OWNER_UNREACHABLE: row("warning", "A server keeps its resume keys, but its peers cannot forward requests to it. Those get 503.", "mend the way to its address, or its option address; holdfast drain SERVER moves its keys"),
  KEY_INTENT_UNRESOLVED: row("warning", "A server cannot settle an unfinished effect, so its resume key serves no further request.", "holdfast keys --unresolved, then holdfast explain key KEY"),
  USERS_DIFFER: row("warning", "The nodes have different users files, so a user may be rejected after a failover.", "copy one file to every node"),
  RIGHTS_DIFFER: row("warning", "The users or writers of a share differ between nodes, and each node enforces its own.", "make the configurations the same"),
  SHARES_DIFFER: row("warning", "The nodes serve different shares, or serve them with different settings.", "compare holdfast shares list -o yaml at each node"),
  GRPC_UNAUTHENTICATED: row("warning", "The cluster has users, but without TLS any client that reaches gRPC can administer it.", "set tls"),
  CLOCK_SKEW: row("warning", "The clocks of two hosts are so far apart that NFS clients can miss changes.", "synchronize the hosts with NTP"),
  ENDPOINT_UNKNOWN: row("note", "An endpoint of the command does not respond, and the cluster has no node there.", "correct --endpoints or HOLDFAST_ENDPOINTS"),
  UPGRADE_IN_PROGRESS: row("note", "The nodes run different releases. New features wait until all are upgraded.", "upgrade the remaining nodes"),
  OLDER_NODE_ERROR: row("error", "A node of an earlier release reports a problem, for which it has no code.", "see docs/operating/troubleshooting.md"),
  OLDER_NODE_WARNING: row("warning", "A node of an earlier release gives a warning, for which it has no code.", "see docs/operating/troubleshooting.md"),
  OLDER_NODE_NOTE: row("note", "A node of an earlier release gives a note, for which it has no code.", "no action needed"),

  // A node's part in Raft.
  MEMBER_FAILED: row("error", "A node's data disk has failed, or the node is older than its cluster. It stops.", "journalctl -u holdfast, on its host"),
  LEADER_UNKNOWN: row("error", "A node knows of no leader, because an election runs or it reaches no majority.", "holdfast explain leader"),
  MEMBER_WAITING: row("error", "A node takes no part yet. It waits for the other initial members, or to be added.", "start the other members, or compare holdfast members with its configuration"),
  PEER_REJECTED: row("error", "Two nodes reject each other's links, as when one was cloned or belongs to another cluster.", "compare their configurations and data directories"),
  LOG_LOST: row("error", "A member has lost entries that it had acknowledged, as when its data directory is an older copy.", "see docs/operating/recovery.md"),
  STATE_DIVERGED: row("error", "Members have different states after the same log. A node that differs from the majority loads theirs.", "holdfast debug bundle, and report the bug"),
  NODE_ISOLATED: row("error", "A node receives nothing from any other member.", "check its network and its firewall"),
  LINK_BROKEN: row("error", "A node does not hear a peer that other members hear.", "check the network and the firewall between the two"),
  DATA_DISK_FULL: row("error", "The disk of a node's data directory is nearly full. It hands leadership over; if all are full, opens and locks are rejected.", "free space there"),
  DATA_DISK_STALLED: row("error", "A write to a node's log does not return.", "check the disk of its data directory"),
  DATA_DISK_SLOW: row("warning", "Writes to a node's log are slow, which delays clients.", "check the disk of its data directory"),
  STATE_FULL: row("warning", "The cluster's state, or the part of it for resume keys, has used up its budget. What would add to it is rejected.", "release what is not needed, or give every node a larger heap: see docs/operating/sizing.md"),
  STATE_NEARLY_FULL: row("warning", "The cluster's state, or the part of it for resume keys, has used 80% of its budget.", "release what is not needed, or give every node a larger heap: see docs/operating/sizing.md"),
  NODE_LAGS: row("warning", "A member is seconds behind the leader's log. It catches up by itself if it can.", "check that node's data disk and its load"),
  REPEATED_FAILOVERS: row("warning", "A node has failed over at least three times within an hour.", "holdfast failovers"),
  LEASE_NOT_GRANTED: row("warning", "A coordinator hears no heartbeats of a node, which loses its lease if one more coordinator stops.", "check the network between the two"),

  // A node's process and its configuration.
  LEASE_NOT_HELD: row("error", "A file node has no lease, so it serves no files. Its other conditions say why.", "holdfast explain node NAME"),
  NOT_SERVING: row("error", "A file node asks for no lease, because it could not serve one of its shares correctly.", "repair what the message names; the node returns by itself"),
  EVENT_LOOP_SLOW: row("error", "A node's event loop runs late, which delays every call.", "check the host's CPU load and memory"),
  WATCHDOG_FAULT: row("error", "The watchdog beside a node does not work, so a crash is noticed late.", "systemctl status holdfast-companion, on its host"),
  CERTIFICATE_EXPIRING: row("error", "A node's certificate, or its CA's, expires soon or has expired.", "replace the file; the node reloads it"),
  CERTIFICATE_UNUSABLE: row("error", "The certificate files have changed, and the node cannot use them. It keeps the previous ones.", "correct the files; the node reloads them"),
  CONFIG_INVALID: row("error", "The configuration file has changed and is invalid. The previous permissions remain in effect.", "holdfast node --config FILE --check"),
  RESTART_NEEDED: row("warning", "The configuration file has a change that a node reads only at its start.", "restart the nodes, one at a time"),
  BACKUP_FAILED: row("warning", "The last hourly snapshot on a node's host has failed.", "journalctl -u holdfast-backup, on its host"),
  BACKUP_OVERDUE: row("warning", "The hourly snapshot on a node's host has not run for three hours.", "systemctl status holdfast-backup.timer, on its host"),
  SETTING_IGNORED: row("warning", "A setting in the configuration has no effect.", "correct or remove the setting"),

  // Users.
  USERS_FILE_INVALID: row("error", "The users file cannot be read. The previous users remain in effect.", "correct the file; the node reloads it"),
  USERS_IGNORED: row("error", "The cluster stores users, but a node without TLS lets none of them log in.", "set tls"),
  DOMAIN_FAULT: row("error", "Kerberos or winbind does not work at a node, so users of the domain cannot log in there.", "holdfast check host, on its host"),
  HOST_IDS_FAULT: row("warning", "Users of the domain have no uid at a node, or another than at other nodes.", "see docs/operating/domain.md"),
  ACCOUNT_DOUBTFUL: row("warning", "An entry in a list of users or operators matches no account, or not the one that it seems to.", "correct the entry, or add the user"),

  // Shares and their storage.
  SHARE_CHECKING: row("error", "A node checks a share's storage before it serves it. That normally takes a moment.", "wait"),
  SHARE_NOT_SERVED: row("error", "A node does not serve a share, because its storage or its definition is unusable there.", "repair what the message names; the share returns by itself"),
  SHARE_WITHHELD: row("error", "A share is closed to all clients, because its files may have lost their modes or ACLs.", "holdfast shares list"),
  SHARE_SETTINGS_CONFLICT: row("error", "A node that started later has other settings for a share, and those are in force.", "compare holdfast shares list -o yaml at each node"),
  STORAGE_STALLED: row("error", "A share's storage hangs or fails at a node.", "check the storage and its mount"),
  STORAGE_INCOHERENT: row("error", "A mount caches, or numbers files differently, so several nodes cannot safely serve it together.", "mount it as the message says"),
  STORAGE_NOT_SHARED: row("error", "Nodes serve one share from directories in which they do not see each other.", "mount the same storage at all nodes"),
  OPERATION_STUCK: row("error", "The storage fails each attempt at a file system operation, which blocks its path at all nodes.", "repair the storage; the operation then ends by itself"),
  OPERATION_SLOW: row("warning", "A file system operation takes long, and blocks its path at all nodes meanwhile.", "check the load of the storage"),
  NFS_RECALL_UNANSWERED: row("warning", "An NFS client has not returned a delegation, and others wait for that file. It is revoked 15 s after its recall.", "check that client if this repeats; holdfast handles -o wide shows the file"),
  SHARE_FULL: row("warning", "A share has no bytes or no inodes left, so writes fail.", "delete files, raise the quota, or add storage"),
  SHARE_NEARLY_FULL: row("warning", "A share has under 5% of its bytes or inodes left.", "delete files, raise the quota, or add storage"),
  SHARE_OVERLAPS: row("warning", "A share is not served, because its directory overlaps that of another share.", "remove one of the two, or set acceptOverlap"),
  SHARE_ROOT_OPEN: row("warning", "Local users of a host can enter a share's directory, past its modes or ACLs.", "chmod 700 the directory"),
  SNAPSHOTS_UNUSABLE: row("warning", "A share's setting snapshots shows clients no previous versions, or not all.", "correct the setting"),
  LINKS_NOT_FOLLOWED: row("warning", "Symbolic links from before an upgrade or an import are closed to SMB, WebDAV and gRPC, because their owners may not read their targets.", "holdfast files chown root LINK"),
  EXPORT_DOUBTFUL: row("warning", "An NFS export or a network of a share admits no client, or others than it seems to.", "correct it with holdfast shares set, or in the configuration file"),

  // Fences.
  FENCE_FAILING: row("error", "The fence fails for a node that is silent, so its sessions wait.", "repair what the message names, or start that node"),
  FENCE_UNUSABLE: row("error", "A node could not be fenced, or could not fence another, if that were needed.", "holdfast check host, on its host"),
  MOUNT_EVICTED: row("error", "A fence has evicted a host's mount, and its node serves nothing until the storage is mounted again.", "mount the storage again, as the message says"),
  REMOUNTING: row("error", "A host replaces a mount that was evicted or has failed.", "wait; if that fails, repair what the message names"),
  NODE_RESTING: row("error", "A node was fenced repeatedly, and waits before it serves again.", "holdfast failovers"),
  HOST_REJECTED: row("error", "The storage rejects a fenced host until its node runs again.", "systemctl start holdfast, on that host"),
  FENCE_LIMITED: row("warning", "The fence works, but slowly, not for good, or without mounting again by itself.", "see docs/operating/fencing.md"),
  MOUNT_WOULD_NOT_RETURN: row("warning", "A fence of a host would end or detach a mount that the host does not mount again by itself.", "do what the message says, on that host"),
  STORAGE_COLOCATED: row("note", "The storage runs on the cluster's hosts, so a host's death also pauses the storage.", "no action needed"),

  // Virtual IPs at one node.
  CLIENT_NETWORK_LOST: row("warning", "A host reaches no other host in the clients' network, and takes no virtual IP.", "check its link"),
  CLIENT_LINK_BROKEN: row("warning", "Two hosts do not reach each other in the clients' network.", "check the network between the two"),
  VIRTUAL_IP_MISPLACED: row("warning", "A virtual IP is not on the host for which it is planned.", "systemctl status keepalived, on each host"),
  VRRP_RULES_MISSING: row("warning", "A host lacks the rules of nftables that keep it from resetting clients' connections when it wakes from a pause.", "nft --file /etc/holdfast/vrrp.nft, on that host"),
  ARP_ANNOUNCE_UNSET: row("warning", "A host would name a virtual IP in its ARP requests when it wakes from a pause, and so draw clients.", "set arp_announce to 2 on the interface, and install the host's bundle again"),
  VIRTUAL_IPS_UNBALANCED: row("warning", "The virtual IPs have been spread unevenly for two minutes.", "holdfast addresses balance"),
} as const;

export type ConditionCode = keyof typeof CONDITIONS;

export interface Condition {
  readonly code: ConditionCode;
  readonly severity: Severity;
  /**
   * What it is about: `cluster`, `node/NAME`, `share/NAME`, `shares`, `group/NAME` or `address/IP`; empty for the node that reports it. With the
   * code it identifies the condition over time. It is a label of a metric, which needs no login, so it names no file and no user.
   */
  readonly subject: string;
  readonly text: string;
  /** Empty where the next step of the code will do. */
  readonly next: string;
}

/** A part of a node. Asking must be cheap, and must not wait: the node asks twice a second. */
export interface ReportsConditions {
  conditions(): readonly Condition[];
}

export const CLUSTER = "cluster";
export const ofNode = (name: string): string => `node/${name}`;
export const ofShare = (name: string): string => `share/${name}`;

/** The share that a subject names, if it names one. */
export const shareOf = (subject: string): string | undefined => /^share\/(.*)/s.exec(subject)?.[1];

export function condition(code: ConditionCode, text: string, subject = "", next = ""): Condition {
  return { code, severity: CONDITIONS[code].severity, subject, text, next };
}

/** For a text that is empty while nothing is wrong. */
export function conditionIf(code: ConditionCode, text: string, subject = "", next = ""): Condition[] {
  return text === "" ? [] : [condition(code, text, subject, next)];
}

/** A condition whose text is "share NAME: detail". */
export function shareCondition(code: ConditionCode, share: string, detail: string, next = ""): Condition {
  return condition(code, `share ${share}: ${detail}`, ofShare(share), next);
}

/** The text of a share's condition, for a place that names the share already. */
export function withoutShare({ subject, text }: Pick<Condition, "subject" | "text">): string {
  const share = shareOf(subject);
  return text.replace(`share ${share}: `, "").replace(`share ${share} has `, "it has ");
}

/** A condition as one line of `errors`, `warnings` or `notes`. */
export function lineOf({ text, next }: Pick<Condition, "text" | "next">): string {
  return next === "" ? text : `${text}. Next: ${next}`;
}

/** A condition as it leaves the node: with a subject and a next step. */
export function completed(given: Condition, node: string): Condition {
  const next = given.next || CONDITIONS[given.code].next.replace("NAME", () => node);
  return { ...given, subject: given.subject || ofNode(node), next };
}

/** The same for two reports of one condition, whatever its figures do. */
export const keyOf = ({ code, subject }: { readonly code: string; readonly subject: string }): string =>
  `${code} ${subject}`;
