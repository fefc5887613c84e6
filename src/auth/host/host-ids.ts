import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { every } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { quoted } from "../../wire/shell.js";
import type { PosixIds } from "../identity.js";
import type { NameService } from "./name-service.js";
import { type Condition, condition } from "../../wire/conditions.js";

/** A domain user's name and SID, or a uid with an empty SID. */
export interface Query {
  readonly user: string;
  readonly sid: string;
}

/** What a node knows of a user. */
export interface Known {
  /** They stay when a later lookup fails. */
  ids: PosixIds | undefined;
  /** Why the latest lookup has failed; empty if it has not. */
  problem: string;
}

export interface KnownAtNode extends Known {
  readonly node: string;
}

export interface HostIdsParts {
  readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">;
  readonly nameService: NameService;
  /** Calls `lookUp` at the other file nodes, and leaves out those that do not respond. */
  askPeers(query: Query): Promise<KnownAtNode[]>;
}

interface Entry extends Known, Query {
  /** The nodes that have another uid or primary gid. */
  disagreeing: readonly string[];
  /** The lookup in this host's name service, while it runs. */
  lookup: Promise<void> | null;
  usedMs: number;
  refreshedMs: number;
  /** Requests wait until then. */
  heldUntilMs: number;
}

const REFRESH_MS = 5 * 60_000;
const RETRY_MS = 10_000;
/** After so long without a refresh, a user's next request waits a moment for one, so that a group that she has left does not count. */
const IDLE_MS = 2 * REFRESH_MS;
const IDLE_WAIT_MS = 500;
/** A refresh begins only while fewer than these run. So those that hang leave places for the ones that a request waits for. */
const REFRESHES_MAX = { background: 8, uid: 16, domainUser: 32 };
/** For each of the two tables. */
const ENTRIES_MAX = 20_000;
/** Lower uids belong to the system. */
const UID_MIN = 1_000;

/**
 * The ids that the host's name service gives users, cached in memory. Callers never wait here: while a lookup is needed they get
 * NOT_READY, and ask again. A failed lookup changes no ids.
 *
 * Each refresh makes the other nodes look the user up too. So they know her before a failover, a node that starts during an outage
 * learns her ids from them, and hosts that disagree are noticed.
 */
export class HostIds {
  /** Separate tables, because an NFS client can claim any number of uids. */
  private readonly domainUsers = new BoundedMap<string, Entry>(ENTRIES_MAX);
  private readonly uids = new BoundedMap<string, Entry>(ENTRIES_MAX);
  private readonly refreshing = new Set<Entry>();
  /** The entries that `warnings` names. They are retried until all is well, or their user has gone. */
  private readonly troubled = new Set<Entry>();
  readonly close: () => void;

  constructor(private readonly parts: HostIdsParts) {
    this.close = every(parts.runtime.scheduler, RETRY_MS / 10, () => {
      for (const entry of this.troubled)
        if (this.now - entry.usedMs > IDLE_MS) this.troubled.delete(entry);
        else this.refreshIfDue(entry);
    });
  }

  /** Undefined for computers, services and system accounts, which are `nobody`. Throws ACCESS_DENIED if no node knows the user. */
  ofDomainUser(user: string, sid: string): PosixIds | undefined {
    if (user.endsWith("$")) return undefined;
    const { ids, problem } = this.use({ user, sid });
    if (ids !== undefined) return ids.uid < UID_MIN ? undefined : ids;
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `the name service has no uid for ${user}: ${problem}`, {
      next: `an operator can run holdfast users show ${quoted(user)}`,
    });
  }

  ofUid(uid: number): PosixIds | undefined {
    return this.use({ user: String(uid), sid: "" }).ids;
  }

  /** Asks this host's name service now. An operator gives a name without a SID, which means its latest login. */
  async lookUp(query: Query): Promise<Known> {
    const isNamed = ({ user }: Entry) => user.toLowerCase() === query.user.toLowerCase();
    const entry =
      query.sid !== "" || /^\d+$/.test(query.user)
        ? this.entryOf(query)
        : ([...this.domainUsers.values()].findLast(isNamed) ?? newEntry(query));
    await this.askHost(entry);
    return { ids: entry.ids, problem: entry.problem };
  }

  get nameService(): NameService {
    return this.parts.nameService;
  }

  /** One condition for each kind of trouble, however many users have it. */
  conditions(): Condition[] {
    const line = (applies: (entry: Entry) => boolean, text: (users: string, first: Entry) => string) => {
      const [first, ...others] = [...this.troubled].filter(applies);
      if (first === undefined) return [];
      const users = others.length === 0 ? first.user : `${first.user} and ${others.length} more`;
      return [
        condition("HOST_IDS_FAULT", text(users, first), "", `holdfast users show ${quoted(first.user)}`),
      ];
    };
    return [
      ...line(
        ({ ids }) => ids === undefined,
        (users, { problem }) =>
          `the name service has no uid for ${users} (${problem}), so shares with modes deny access`,
      ),
      ...line(
        ({ ids, problem }) => ids !== undefined && problem !== "",
        (users, { problem }) =>
          `the name service fails for ${users} (${problem}), so the last known ids apply`,
      ),
      ...line(
        ({ disagreeing }) => disagreeing.length > 0,
        (users, { disagreeing }) => `the uid or gid of ${users} is different at ${disagreeing.join(", ")}`,
      ),
    ];
  }

  private get now(): number {
    return this.parts.runtime.clock.monotonicMs();
  }

  private use(query: Query): Entry {
    const entry = this.entryOf(query);
    const { now } = this;
    if (now - Math.max(entry.usedMs, entry.refreshedMs) > IDLE_MS)
      entry.heldUntilMs = entry.ids === undefined ? Infinity : now + IDLE_WAIT_MS;
    entry.usedMs = now;
    this.refreshIfDue(entry);
    if (now >= entry.heldUntilMs) return entry;
    throw new HoldfastError(ErrorCode.NOT_READY, `the ids of ${query.user} are being looked up`);
  }

  private entryOf(query: Query): Entry {
    const table = query.sid === "" ? this.uids : this.domainUsers;
    // With the SID, so that a new account does not inherit the ids of a former one with its name.
    const key = `${query.sid} ${query.user}`;
    const entry = table.get(key) ?? newEntry(query);
    table.renew(key, entry);
    return entry;
  }

  private refreshIfDue(entry: Entry): void {
    const intervalMs = entry.problem !== "" || this.troubled.has(entry) ? RETRY_MS : REFRESH_MS;
    if (this.now - entry.refreshedMs < intervalMs || this.refreshing.has(entry)) return;
    const { background, uid, domainUser } = REFRESHES_MAX;
    const whileHeld = entry.sid === "" ? uid : domainUser;
    if (this.refreshing.size < (this.now < entry.heldUntilMs ? whileHeld : background))
      void this.refresh(entry);
  }

  private async refresh(entry: Entry): Promise<void> {
    const { user, sid } = entry;
    this.refreshing.add(entry);
    const [peers] = await Promise.all([this.parts.askPeers({ user, sid }), this.askHost(entry)]);
    if (entry.problem !== "") entry.ids = idsDuringOutage(entry.ids, peers);
    entry.disagreeing = peers.filter(({ ids }) => disagree(ids, entry.ids)).map(({ node }) => node);
    entry.refreshedMs = this.now;
    entry.heldUntilMs = -Infinity;
    this.refreshing.delete(entry);
    // The hosts need not know every uid of an NFS client.
    const hasFailed = entry.problem !== "" && (sid !== "" || entry.ids !== undefined);
    this.troubled.delete(entry);
    if (hasFailed || entry.disagreeing.length > 0) this.troubled.add(entry);
  }

  private askHost(entry: Entry): Promise<void> {
    const { user, sid } = entry;
    const { log } = this.parts.runtime;
    const found = (ids: PosixIds) => {
      if (sid !== "" && ids.uid < UID_MIN && ids.uid !== entry.ids?.uid)
        log.warn({ user, uid: ids.uid }, `a domain user with a uid below ${UID_MIN} acts as nobody`);
      Object.assign(entry, { ids, problem: "", heldUntilMs: -Infinity, lookup: null });
    };
    const failed = ({ message: problem }: Error) => {
      if (sid !== "" && problem !== entry.problem)
        log.warn({ user, problem }, "the lookup of a user's ids has failed");
      Object.assign(entry, { problem, lookup: null });
    };
    return (entry.lookup ??= this.parts.nameService.user(user, sid).then(found, failed));
  }
}

function newEntry({ user, sid }: Query): Entry {
  const times = { usedMs: -Infinity, refreshedMs: -Infinity, heldUntilMs: -Infinity };
  return { user, sid, ids: undefined, problem: "", disagreeing: [], lookup: null, ...times };
}

/** Supplementary groups are not compared: after each change, the hosts' caches differ for some minutes. */
function disagree(a: PosixIds | undefined, b: PosixIds | undefined): boolean {
  return a !== undefined && b !== undefined && (a.uid !== b.uid || a.gid !== b.gid);
}

/** The newest ids that any node has, unless that could make the user another one. */
function idsDuringOutage(own: PosixIds | undefined, peers: readonly Known[]): PosixIds | undefined {
  const all = [own, ...peers.map(({ ids }) => ids)].filter((ids) => ids !== undefined);
  if (all.some((ids) => disagree(ids, all[0]))) return own;
  return peers.find(({ problem }) => problem === "")?.ids ?? all[0];
}
