import { statSync } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { Exposure, exposuresOf } from "../access/exposure.js";
import type { FileGrants } from "../admin-server/removed-users.js";
import { type Accounts, ClusterAccounts } from "../auth/accounts.js";
import type { HostIds } from "../auth/host/host-ids.js";
import type { Identity } from "../auth/identity.js";
import type { Users } from "../auth/users/users.js";
import type { ShareRight } from "../filenode/api.js";
import { POLL_INTERVAL_MS, Settling } from "../auth/users/settled.js";
import type { Replica } from "../replica/api.js";
import type { Log, Scheduler } from "../runtime/api.js";
import { Subscribers } from "../runtime/subscribers.js";
import { every } from "../runtime/wait.js";
import { EventKind } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { quoted } from "../wire/shell.js";
import { type ConfigSources, loadConfig, type NodeConfig } from "./config.js";
import { hostIdsWarnings } from "./host-ids.js";
import { AccountCheck, isQualified, type Lists } from "./principals.js";
import { changedMembers, changedSettings, withReloaded } from "./changed-settings.js";
import { fieldsWith } from "./schema/share.js";
import { copyDefinitions } from "./shares/definitions-copy.js";
import { idleShareSettings, reloadedShares, unappliedShareSettings } from "./shares/unapplied.js";
import { exportConditions, principalOfAccount } from "./shares/nfs-exports.js";
import { type Aliases, aliasesOf, overlapOf } from "./shares/overlap.js";
import {
  type Catalog,
  catalogOf,
  differences,
  type Host,
  REMOVED,
  type Share,
  withoutDoubted,
} from "./shares/share-catalog.js";
import { rightsDigest, rightsOf } from "./shares/share-settings.js";
import { type Condition, conditionIf, lineOf } from "../wire/conditions.js";

/**
 * Who may do what, as the configuration file says now: the fields of the shares that take effect at a reload, and those that the
 * schema marks as `reloaded`. Shares that operators have defined in the cluster win over the file. Ask at each use, and keep no copy.
 */
export class Rights {
  /** The file as far as it is in force. */
  private running: NodeConfig;
  private readonly atStart: NodeConfig;
  /** The file as it was last read, whether that is in force or not. */
  private written: NodeConfig;
  /** By name: the shares as this node has opened them. */
  private readonly opened = new Map<string, Share>();
  private copying = Promise.resolve();
  private records: readonly v1.IShareRecord[] = [];
  private members: () => Iterable<v1.IMemberRecord> = () => [];
  private inForce: Catalog;
  private readonly host: Host;
  /** The conditions that follow from the settings and the users. Null: those have changed since. */
  private doubts: readonly Condition[] | null = null;
  /** By share. */
  private readonly aliases = new Map<string, Aliases>();
  /** By share: why its protection is in doubt. */
  private readonly doubted = new Map<string, string>();
  private judge: ReturnType<typeof rightsOf>;
  /** `networks`, `encrypt`, `hidden` and `nfs`, by share; undefined while none has any. */
  exposures: ReturnType<typeof exposuresOf>;
  private readonly subscribers = new Subscribers();
  private readonly settling = new Settling();
  /** Of the file as it was last read. Empty at first: it may have changed since the start read it. */
  private mark = "";
  private trouble = "";
  /** Users, groups and certificates, with their SIDs. */
  readonly accounts: ClusterAccounts;
  private users: Pick<Users, "members" | "find"> | null = null;
  private domain: Accounts | undefined;
  private hostIds: HostIds | undefined;
  private readonly hasTls: boolean;
  private readonly nfs: NodeConfig["nfs"];
  /** Null: there is no file that could be read twice. */
  private readonly sources: (ConfigSources & { readonly file: string }) | null;

  constructor(
    config: NodeConfig,
    private readonly log: Log,
    sources?: ConfigSources,
  ) {
    const { shares, tls } = config;
    this.accounts = new ClusterAccounts({
      clusterId: config.cluster.id,
      members: () => this.users?.members() ?? [],
      administrators: config.domain?.administrators,
      domain: () => this.domain,
      hostIds: () => this.hostIds,
      principals: () => [
        ...(tls === undefined ? ["anonymous"] : []),
        ...(this.operators ?? []),
        ...this.inForce.shares.flatMap(({ users = [], writers = [] }) => [...users, ...writers]),
      ],
    });
    this.onChange(() => {
      this.accounts.refresh();
      this.doubts = null;
    });
    this.running = this.written = this.atStart = structuredClone(config);
    this.hasTls = tls !== undefined;
    this.nfs = config.nfs;
    this.host = { shareRoots: config.shareRoots, domain: config.domain };
    this.inForce = catalogOf(shares, [], this.host);
    this.apply();
    const file = sources?.file;
    const isFile = file !== undefined && statSync(file, { throwIfNoEntry: false })?.isFile();
    this.sources = sources && isFile ? { ...sources, file } : null;
  }

  /** From now on the groups of these users count, and a change of the users is a change of permissions. */
  follow(users: Pick<Users, "members" | "find" | "onChange">, domain?: Accounts, hostIds?: HostIds): void {
    this.hostIds = hostIds;
    this.domain = domain;
    this.users = users;
    users.onChange(() => {
      this.expose();
      this.subscribers.tell();
    });
    this.expose();
    this.accounts.refresh();
  }

  /** From now on the shares that are defined in the cluster count. */
  followShares(replica: Pick<Replica, "state" | "onEvents" | "onResync">): void {
    this.members = () => replica.state.members();
    const definitions = (records: readonly v1.IShareRecord[]) =>
      JSON.stringify(records.flatMap(({ name, definition }) => (definition ? [name, definition] : [])));
    const changed = () => {
      const { shares } = replica.state.cluster();
      if (definitions(shares) === definitions(this.records)) return;
      this.records = shares;
      this.apply();
      this.copyRecords();
    };
    replica.onEvents((events) => {
      if (events.some(({ kind }) => kind === EventKind.share)) changed();
    });
    replica.onResync(changed);
    changed();
    if (this.records.length === 0) this.copyRecords();
  }

  private copyRecords(): void {
    if (this.sources === null) return;
    this.copying = this.copying
      .then(() => copyDefinitions(this.atStart.data, this.records))
      .catch((error: unknown) =>
        this.log.warn(
          { error: String(error) },
          "holdfast node --check will not know which shares the cluster stores",
        ),
      );
  }

  get catalog(): Catalog {
    return this.inForce;
  }

  /** Looks where the directories of a share lead, once its storage is there. Resolves with why it is withheld; empty if it is not. */
  async locate(share: Share): Promise<string> {
    const isPending = (present: Share) =>
      present.name === share.name && differences(present, share, fieldsWith("open")).length > 0;
    this.opened.set(share.name, share);
    if (this.inForce.shares.some(isPending)) this.apply();
    const aliases = await aliasesOf([share]);
    const known = this.aliases.get(share.name) ?? [];
    this.aliases.set(share.name, aliases);
    if (JSON.stringify([...aliases]) !== JSON.stringify([...known]) && this.mayChangeOverlaps(share))
      this.apply();
    return this.inForce.withheld.find((each) => each.share.name === share.name)?.why ?? "";
  }

  /** A new catalog compares all pairs of shares, which is too much to do for each share of a mount. */
  private mayChangeOverlaps({ name }: Share): boolean {
    const { shares, withheld } = this.inForce;
    const share = shares.find((each) => each.name === name);
    if (share === undefined || withheld.length > 0) return true;
    return (
      overlapOf(
        share,
        shares.filter((each) => each !== share),
        this.allAliases(),
      ) !== null
    );
  }

  private allAliases(): Aliases {
    return new Map([...this.aliases.values()].flatMap((each) => [...each]));
  }

  /** Closes a share to all clients for this reason. An empty one opens it again. */
  withhold(share: string, why: string): void {
    if (why === (this.doubted.get(share) ?? "")) return;
    if (why === "") this.doubted.delete(share);
    else this.doubted.set(share, why);
    this.apply();
  }

  get sharesInFile(): readonly Share[] {
    return this.running.shares;
  }

  /** The identity of a principal that has not brought one from a domain. */
  identityOf(principal: string): Identity {
    return this.accounts.identityOf(principal);
  }

  rightOf(who: Identity | string, share: string): ShareRight {
    return this.judge?.(typeof who === "string" ? this.identityOf(who) : who, share) ?? "write";
  }

  /** The same as a function; undefined while everybody may do everything. */
  get ofShares(): ReturnType<typeof rightsOf> {
    return this.judge;
  }

  /** `tls.operators`; undefined: everybody who is let in. */
  get operators(): readonly string[] | undefined {
    return this.running.tls?.operators;
  }

  get keyGroups(): Readonly<Record<string, readonly string[]>> | undefined {
    return this.running.tls?.keyGroups;
  }

  /** Only local users sign in there: `OFFICE\anna` must not make the local anna an operator. */
  get consoleOperators(): readonly string[] {
    return (this.running.console?.operators ?? []).filter(
      (name) => this.host.domain === undefined || !isQualified(name),
    );
  }

  /** Where the configuration file names users. */
  fileGrants(): FileGrants {
    const { shares, domain } = this.running;
    return { shares, consoleOperators: this.consoleOperators, administrators: domain?.administrators };
  }

  /** Judges the entries of lists by the users that there are now. */
  accountCheck(): AccountCheck {
    const members = this.users?.members() ?? [];
    return new AccountCheck(this.lists, { members, source: "the cluster", awaitsOperators: true });
  }

  /** A file that is not in force, shares that are withheld, entries of lists that may not mean what they seem to, and settings that have no effect. */
  conditions(): Condition[] {
    this.doubts ??= [
      ...this.accountCheck().conditions(this.lists),
      ...this.exportConditions(this.inForce.shares),
      ...idleShareSettings(this.inForce.shares),
      ...hostIdsWarnings({ ...this.atStart, shares: [...this.inForce.shares] }),
      ...this.unapplied(),
    ];
    const members = changedMembers(this.atStart, this.written, [...this.members()]);
    const all = [
      ...conditionIf("CONFIG_INVALID", this.trouble),
      ...this.inForce.conditions,
      ...this.doubts,
      ...members,
      ...(this.hostIds?.conditions() ?? []),
    ];
    return [...new Map(all.map((each) => [lineOf(each), each])).values()];
  }

  /** What the file says, and is not in force. */
  private unapplied(): Condition[] {
    return [
      ...unappliedShareSettings(this.written.shares, this.running.shares, this.records, this.host),
      ...changedSettings(this.running, this.written),
    ];
  }

  /** From where a share with these settings could be reached. */
  exposureOf(share: Share): Exposure {
    return new Exposure(share, (account) => principalOfAccount(account, this.findUser));
  }

  /** Judges NFS exports by the users that there are now. */
  exportConditions(shares: readonly Share[]): Condition[] {
    const identityOf = (principal: string) => this.identityOf(principal);
    return exportConditions(
      { shares, nfs: this.nfs },
      { find: this.findUser, identityOf, source: "the cluster" },
    );
  }

  private readonly findUser = (name: string) => this.users?.find(name) ?? null;

  private get lists(): Lists {
    const tls = this.hasTls ? { operators: this.operators } : undefined;
    return {
      shares: this.inForce.shares,
      tls,
      domain: this.host.domain,
      console: { operators: this.running.console?.operators ?? [] },
    };
  }

  /** The same at nodes whose shares have the same rights. */
  get digest(): string {
    return rightsDigest(this.inForce.shares);
  }

  /** Calls the listener after each change; the returned function ends that. */
  onChange(listener: () => void): () => void {
    return this.subscribers.add(listener);
  }

  /** Follows the file until the returned function is called. */
  watch(scheduler: Scheduler): () => void {
    return this.sources === null ? () => {} : every(scheduler, POLL_INTERVAL_MS, () => this.look(false));
  }

  /** Reads the file now, also where it seems unchanged. Never rejects. */
  reload(): Promise<void> {
    return this.look(true);
  }

  private async look(atOnce: boolean): Promise<void> {
    if (this.sources === null) return;
    const mark = await stat(this.sources.file).then(
      ({ ino, size, mtimeMs, ctimeMs }) => `${ino}:${size}:${mtimeMs}:${ctimeMs}`,
      String,
    );
    if (!atOnce && (mark === this.mark || !this.settling.isAtRest(mark))) return;
    this.mark = mark;
    let fresh: NodeConfig;
    try {
      const content = await readFile(this.sources.file);
      // A reload that began later has newer content.
      if (mark !== this.mark) return;
      fresh = loadConfig(this.sources, content);
    } catch (error) {
      this.trouble = `${(error as Error).message}; the previous permissions remain in effect`;
      return this.log.warn(
        { next: `holdfast node --config ${quoted(this.sources.file)} --check` },
        this.trouble,
      );
    }
    this.trouble = "";
    const known = this.unapplied().map(lineOf);
    this.written = fresh;
    this.doubts = null;
    const digest = this.digest;
    const hasChanged = this.take(fresh);
    const warnings = this.unapplied()
      .map(lineOf)
      .filter((warning) => !known.includes(warning));
    for (const warning of warnings) this.log.warn({}, warning);
    if (hasChanged && (warnings.length === 0 || digest !== this.digest))
      this.log.info({}, "the permissions in the configuration file have changed, and are in effect");
  }

  /** True if something has changed. A share that has left the file is served until the next start. */
  private take(written: NodeConfig): boolean {
    const before = this.running;
    const shares = reloadedShares(before.shares, written.shares);
    this.running = { ...withReloaded(before, written), shares };
    if (isDeepStrictEqual(asData(this.running), asData(before))) return false;
    this.apply();
    return true;
  }

  private apply(): void {
    // The path of a share that is added again may lead elsewhere by then.
    for (const { name, definition } of this.records)
      if (definition === REMOVED)
        for (const known of [this.aliases, this.opened, this.doubted]) known.delete(name ?? "");
    const catalog = catalogOf(this.running.shares, this.records, this.host, this.allAliases(), this.opened);
    this.inForce = withoutDoubted(catalog, this.doubted);
    const { shares, closed } = this.inForce;
    this.judge = rightsOf(shares, closed);
    this.expose();
    this.subscribers.tell();
  }

  private expose(): void {
    this.exposures = exposuresOf(this.inForce.shares, (account) =>
      principalOfAccount(account, this.findUser),
    );
  }
}

/** A field that is undefined equals one that is absent. */
const asData = (config: NodeConfig): unknown => JSON.parse(JSON.stringify(config));
