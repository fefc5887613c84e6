import { hash } from "node:crypto";
import { constants } from "node:fs";
import { access, stat } from "node:fs/promises";
import { resolve } from "node:path";
import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import { harmsTo } from "../../admin-server/harms.js";
import { unary } from "../../admin-server/service.js";
import type { Replica } from "../../replica/api.js";
import type { Clock } from "../../runtime/api.js";
import { isWithin } from "../../runtime/is-within.js";
import { realPathOf } from "../../runtime/real-path.js";
import { markTree, protectionDoubt, protectionOf } from "../../vfs/shares/protection.js";
import { sambaAclRejection } from "../../vfs/shares/samba-acls.js";
import { snapshotPattern } from "../../vfs/snapshot-pattern.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { shareKey } from "../../wire/share-key.js";
import { checkNfs, type NodeConfig } from "../config.js";
import { ownersOf } from "../preflight/directory.js";
import type { Rights } from "../rights.js";
import { aliasesOf, overlapOf } from "./overlap.js";
import { quoted } from "../../wire/shell.js";
import { isInUse } from "./served-shares.js";
import { idleShareSettings } from "./unapplied.js";
import { problemOf } from "../schema/problems.js";
import { fieldsWith, shareSchema } from "../schema/share.js";
import {
  CHANGED,
  definedShare,
  differences,
  REMOVED,
  type Share,
  sharesDigest,
  snapshotsRejection,
} from "./share-catalog.js";
import { handlesIn, shareHarms } from "./share-harms.js";
import { settingsOf } from "./share-settings.js";
import { lineOf, ofShare } from "../../wire/conditions.js";

/** What the calls about shares stand on. */
export interface SharesAdminParts {
  readonly config: Pick<NodeConfig, "roles" | "name" | "shareRoots" | "domain" | "fence">;
  readonly replica: Pick<Replica, "state" | "propose" | "readBarrier">;
  readonly rights: Pick<
    Rights,
    | "catalog"
    | "sharesInFile"
    | "accountCheck"
    | "exportConditions"
    | "conditions"
    | "identityOf"
    | "exposures"
    | "exposureOf"
  >;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/** All definitions are in one record of the state, which each change writes whole. */
export const DEFINITIONS_BYTES_MAX = 512 * 1024;
const SEE_FIELDS = "see shares in docs/reference/configuration.md";

const invalid = (message: string, next: string) =>
  new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });
const notNow = (message: string, next: string) =>
  new HoldfastError(ErrorCode.PRECONDITION_FAILED, message, { next });

/** The gRPC handlers. The authorization table keeps them to operators. */
export function shareHandlers(parts: SharesAdminParts): UntypedServiceImplementation {
  const admin = new SharesAdmin(parts);
  return {
    ListShares: unary((request: v1.IListRecordsRequest) => admin.list(request)),
    ChangeShare: unary((request: v1.IChangeShareRequest) => admin.change(request)),
  };
}

class SharesAdmin {
  constructor(private readonly parts: SharesAdminParts) {}

  async list({ stale }: v1.IListRecordsRequest): Promise<v1.IListSharesReply> {
    const { replica, rights } = this.parts;
    if (!stale) await replica.readBarrier(this.deadlineMs());
    const up = [...replica.state.nodes()].filter(({ foreign }) => !foreign);
    const shares = this.all.map((share) => ({
      name: share.name,
      settings: JSON.stringify(share),
      version: this.versionOf(share.name),
      inCluster: this.definitionOf(share.name) !== "",
      inFile: this.inFile(share.name) !== undefined,
      nodes: up.flatMap((node) => (node.shares.includes(share.name) ? [node.name] : [])),
      withheld: rights.catalog.withheld.find((each) => each.share === share)?.why ?? "",
    }));
    return { shares };
  }

  async change(request: v1.IChangeShareRequest): Promise<v1.IChangeShareReply> {
    const { replica } = this.parts;
    const deadlineMs = this.deadlineMs();
    await replica.readBarrier(deadlineMs);
    const name = (request.name ?? "").normalize("NFC");
    if (request.ifVersion && request.ifVersion !== this.versionOf(name))
      throw notNow(`share ${name} was changed meanwhile`, "holdfast shares list");
    if (request.action === "reset") return this.reset(name, request, deadlineMs);
    if (request.action === "accept") return this.accept(name, !!request.checkOnly);
    const replaces = this.definitionOf(name);
    const isNew = request.action === "add";
    const definition = this.changed(name, request);
    const share = definition === REMOVED ? undefined : this.checked(name, definition);
    const warnings =
      share === undefined
        ? []
        : [
            ...this.checkLists(share),
            ...this.parts.rights.exportConditions([share]).map(lineOf),
            ...idleShareSettings([share]).map(lineOf),
            ...this.endOfModes(share),
          ];
    if (isNew && share) await this.checkDirectory(share);
    if (share) await this.checkAcls(share, "give that setting with --set FIELD=true");
    if (request.checkOnly) return { warnings, harms: this.harmsOf(share, request) };
    const record = { ...(share && settingsOf(share)), name, definition };
    await this.define(share, { share: record, replaces, isNew }, deadlineMs);
    return { warnings };
  }

  /**
   * Commits a definition. If it changes the protection of a share that is in no doubt, the tree's mark follows. The tree has no mark
   * meanwhile, so that no node withholds the share for having applied the change early or late.
   */
  private async define(
    share: Share | undefined,
    defineShare: NonNullable<v1.ICommand["defineShare"]>,
    deadlineMs: number,
  ): Promise<void> {
    const before = this.all.find(({ name, path }) => name === share?.name && path === share.path);
    const movesMark =
      this.parts.config.roles.includes("file-node") &&
      share &&
      before &&
      protectionOf(before) !== protectionOf(share) &&
      (await protectionDoubt(before)) === "";
    if (movesMark) await this.mark({ path: share.path });
    const { error } = await this.parts.replica.propose({ defineShare }, { deadlineMs });
    // A change that has timed out may still be committed. Then the old mark withholds the share.
    if (movesMark) await this.mark(error ? before : share);
    if (error) throw HoldfastError.fromDetail(error);
  }

  /** Makes the tree's mark agree with the share's settings. The nodes that withhold the share notice that by themselves. */
  private async accept(name: string, checkOnly: boolean): Promise<v1.IChangeShareReply> {
    const share = this.all.find((each) => each.name === name);
    if (share === undefined) throw invalid(`there is no share ${name}`, "holdfast shares list");
    if ((await protectionDoubt(share)) === "")
      throw new HoldfastError(
        ErrorCode.NO_CHANGE,
        `share ${name}: its settings at ${this.parts.config.name} protect its files as before, so there is nothing to accept`,
        { next: "holdfast status; all nodes need the same settings" },
      );
    const why = await sambaAclRejection(share.path, share);
    if (why !== "") throw notNow(`share ${name}: ${why}`, "holdfast status");
    if (!checkOnly) await this.mark(share);
    return { warnings: [`share ${name}: files that were private may now be open to all its users`] };
  }

  private mark(share: Pick<Share, "path" | "modes" | "acls">): Promise<void> {
    return markTree(share.path, protectionOf(share), { name: `admin@${this.parts.config.name}` });
  }

  /** Drops the cluster's definition, so that the share is again what the configuration files say. */
  private async reset(
    name: string,
    request: v1.IChangeShareRequest,
    deadlineMs: number,
  ): Promise<v1.IChangeShareReply> {
    const { config, rights } = this.parts;
    const [share, replaces] = [this.inFile(name), this.definitionOf(name)];
    if (share === undefined)
      throw invalid(
        `share ${name} was not in the configuration file of ${config.name} when that node started`,
        "put it into the file and restart the node; holdfast shares list shows the shares",
      );
    if (replaces === "")
      throw new HoldfastError(ErrorCode.NO_CHANGE, `share ${name} follows the configuration file already`, {
        next: "holdfast shares list",
      });
    const isNew = this.all.find((each) => each.name === name)?.path !== share.path;
    if (isNew) {
      this.checkUnused(name);
      const others = this.all.filter((each) => each.name !== name);
      const overlap = overlapOf(share, others, await aliasesOf([share, ...others]));
      if (overlap !== null)
        throw notNow(`${share.path} at ${config.name} ${overlap}`, "remove that share first");
    }
    await this.checkAcls(share, "give that setting in the configuration file, and restart the node");
    if (!isNew) this.checkKeepsProtection(share);
    const warnings = this.endOfModes(share);
    if (request.checkOnly) return { warnings, harms: this.harmsOf(share, request) };
    await this.define(
      share,
      { share: settingsOf(share), replaces, isNew, dropsDefinition: true },
      deadlineMs,
    );
    const left = rights
      .conditions()
      .filter(({ severity, subject }) => severity === "warning" && subject === ofShare(name));
    warnings.push(...left.map(lineOf));
    return { warnings };
  }

  /** A setting that the file lacks may only have been forgotten there. */
  private checkKeepsProtection(inFile: Share): void {
    const { name } = inFile;
    const protection = protectionOf(this.all.find((share) => share.name === name) ?? {});
    if (protection === null || inFile[protection] || (protection === "acls" && inFile.acceptSambaAcls))
      return;
    throw notNow(
      `share ${name} has ${protection}, but not in the configuration file of ${this.parts.config.name}: a reset would open its files`,
      `add it there and restart the node, or give up that protection first: holdfast shares set ${quoted(name)} --set ${protection}=false`,
    );
  }

  private harmsOf(share: Share | undefined, { listHarms }: v1.IChangeShareRequest): string[] {
    return listHarms && share ? shareHarms(this.parts.replica.state, this.parts.rights, share) : [];
  }

  private checkUnused(name: string): void {
    const { state } = this.parts.replica;
    // An NFS client keeps delegations of files that it has closed. They end with the share.
    const counts = ({ id }: v1.IHandleRecord) => !id || state.nfsDelegation(id) === undefined;
    if (!isInUse(state, name, counts)) return;
    const named = harmsTo(state, handlesIn(state, name), (handle) => (counts(handle) ? "is open" : ""));
    throw notNow(
      `share ${name} has open files${named.length === 0 ? "" : ` (${named.join("; ")})`}`,
      `holdfast shares set ${quoted(name)} --users none --writers none closes them and locks clients out`,
    );
  }

  /** The fields of a request. An unknown one is rejected also where it is null. */
  private given(name: string, settings: string): Record<string, unknown> {
    const given = fieldsOf(settings);
    const unknown = shareSchema
      .safeParse(given)
      .error?.issues.filter(({ code, path }) => code === "unrecognized_keys" && path.length === 0);
    if (unknown?.length)
      throw invalid(`share ${name}: ${problemOf(shareSchema, given, unknown)}`, SEE_FIELDS);
    const accounts = this.parts.rights.accountCheck();
    for (const field of ["users", "writers"]) {
      const entries: unknown = given[field];
      if (Array.isArray(entries))
        given[field] = entries.map((entry: unknown) =>
          typeof entry === "string" ? accounts.completed(entry) : entry,
        );
    }
    return given;
  }

  /** The definition that a request leaves. */
  private changed(name: string, { action, settings }: v1.IChangeShareRequest): string {
    const { config } = this.parts;
    const shares = this.all;
    const given = this.given(name, settings ?? "");
    const before = this.definitionOf(name);
    const isDefined = before !== "" && before !== REMOVED;
    if (action === "add") {
      const twin =
        shares.find((share) => shareKey(share.name) === shareKey(name))?.name ?? (isDefined && name);
      if (twin) throw notNow(`share ${twin} exists already`, `holdfast shares set ${quoted(twin)}`);
      if (config.shareRoots.length === 0 && this.inFile(name) !== undefined)
        throw invalid(
          `share ${name} was removed, and without shareRoots no share can be added`,
          `holdfast shares reset ${quoted(name)} serves it again, as the configuration file has it`,
        );
      const path = typeof given["path"] === "string" ? given["path"] : name;
      return textOf({ ...given, path: resolve(config.shareRoots[0] ?? "/", path) });
    }
    const present = shares.find((share) => share.name === name);
    if (present === undefined && !isDefined)
      throw invalid(`there is no share ${name}`, "holdfast shares list");
    if (action === "remove") {
      this.checkUnused(name);
      return REMOVED;
    }
    if (action !== "set")
      throw invalid(
        `unknown share action ${JSON.stringify(action)}`,
        "use add, set, reset, accept or remove",
      );
    if ("path" in given || "name" in given)
      throw invalid("a share keeps its name and path", "remove it, and add it again");
    const inFile = this.inFile(name);
    const stored = isDefined
      ? fieldsOf(before)
      : { ...inFile, ...Object.fromEntries(fieldsWith("host").map((field) => [field, null])) };
    const isAdded = typeof stored["path"] === "string";
    const fixed = fieldsWith("open").find((field) => field in given);
    if (fixed !== undefined)
      throw invalid(
        `${fixed} cannot change while the share is served`,
        isAdded
          ? `remove the share, and add it with --set ${fixed}=...`
          : `set it in the configuration file${isDefined ? `, run holdfast shares reset ${quoted(name)},` : ""} and restart the nodes`,
      );
    if (isAdded) return textOf({ ...stored, ...given });
    const changed = new Set([...((stored[CHANGED] ?? []) as string[]), ...Object.keys(given)]);
    return textOf({ ...stored, ...given, [CHANGED]: [...changed] });
  }

  private checked(name: string, definition: string): Share {
    const { config, replica } = this.parts;
    const others = replica.state.cluster().shares.filter((record) => record.name !== name);
    if (
      Buffer.byteLength(definition + others.map((record) => record.definition ?? "").join("")) >
      DEFINITIONS_BYTES_MAX
    )
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `the settings of all shares may take ${DEFINITIONS_BYTES_MAX} bytes`,
        {
          next: "name groups in place of many users",
        },
      );
    try {
      const share = definedShare(name, definition, this.inFile(name), config);
      checkNfs({ shares: [share], fence: config.fence });
      return share;
    } catch (error) {
      throw invalid(`share ${name} at ${config.name}: ${(error as Error).message}`, SEE_FIELDS);
    }
  }

  /** Throws for a new entry of `users` or `writers` that is wrong; returns warnings of those that may be. */
  private checkLists({ name, users = [], writers = [] }: Share): string[] {
    const before = this.all.find((share) => share.name === name);
    const known = new Set([...(before?.users ?? []), ...(before?.writers ?? [])]);
    const doubts = this.parts.rights.accountCheck().doubts([...users, ...writers]);
    return doubts.flatMap(({ entry, why, isWrong }) => {
      if (known.has(entry)) return [];
      const text = `share ${name}: ${entry} ${why}`;
      if (isWrong) throw invalid(text, "correct the entry");
      return [text];
    });
  }

  private async checkDirectory(share: Share): Promise<void> {
    const { config, replica } = this.parts;
    const { path, adopt, snapshots } = share;
    const where = `${path} at ${config.name}`;
    const roots = await Promise.all(config.shareRoots.map(realPathOf));
    // Before the look for the directory, which the console creates if nothing else is wrong.
    if (snapshots !== undefined) {
      const directory = await realPathOf(snapshotPattern(path, snapshots).directory);
      const why = snapshotsRejection(share, config.shareRoots) || snapshotsRejection(share, roots, directory);
      if (why !== "")
        throw invalid(
          `share ${share.name} at ${config.name}: ${why}`,
          "see docs/clients/streams-and-snapshots.md",
        );
    }
    try {
      if (!(await stat(path)).isDirectory()) throw new Error("it is not a directory");
      await access(path, constants.R_OK | constants.W_OK | constants.X_OK);
    } catch (error) {
      // Inside a share, a client could put a link where root is about to change the owner.
      const outer = this.all.find((other) => other.path !== path && isWithin(other.path, path));
      const { message, code } = error as NodeJS.ErrnoException;
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${where}: ${message}`, {
        next: outer
          ? `choose a directory outside the share ${outer.name}`
          : `on a host: install -d -o ${process.getuid?.()} ${quoted(path)}`,
        ...(code === "ENOENT" && { errno: code }),
      });
    }
    const own = await realPathOf(path);
    if (!roots.some((root) => isWithin(root, own)))
      throw invalid(
        `${where} leads to ${own}, which is not below shareRoots`,
        "choose a directory on the shared storage",
      );
    const overlap = overlapOf(share, this.all, await aliasesOf([share, ...this.all]));
    if (overlap !== null) throw notNow(`${where} ${overlap}`, "choose another directory");
    const { uid, formerUids } = replica.state.cluster();
    const owner = (await ownersOf(path)).find(
      ({ cluster }) => cluster !== uid && !formerUids.includes(cluster),
    );
    if (owner !== undefined && adopt !== owner.id && adopt !== "always")
      throw notNow(
        `${where} belongs to another cluster (${owner.clusterName})`,
        `if that is gone for good, add --set 'adopt="${owner.id}"'`,
      );
  }

  private endOfModes({ name, modes }: Share): string[] {
    if (modes || !this.all.find((share) => share.name === name)?.modes) return [];
    return [`share ${name}: the owners and modes of its files no longer protect them`];
  }

  /** ACLs must not silently lose their effect. Other changes leave the storage alone, which may hang. */
  private async checkAcls(share: Share, next: string): Promise<void> {
    const before = this.all.find(({ name }) => name === share.name);
    if (before && differences(before, share, ["acls", "modes", "acceptSambaAcls"]).length === 0) return;
    const why = await sambaAclRejection(share.path, share);
    if (why !== "") throw notNow(`share ${share.name}: ${why}`, next);
  }

  /** Also those that are withheld. */
  private get all(): Share[] {
    const { shares, withheld } = this.parts.rights.catalog;
    return [...shares, ...withheld.map(({ share }) => share)];
  }

  /** The log rejects a change whose definition is no longer the one that it replaces, so the check of a version holds until then. */
  private versionOf(name: string): string {
    const definition = this.definitionOf(name);
    if (definition !== "") return hash("sha256", definition).slice(0, 16);
    return sharesDigest(this.all.filter((share) => share.name === name));
  }

  private definitionOf(name: string): string {
    return this.parts.replica.state.cluster().shares.find((record) => record.name === name)?.definition ?? "";
  }

  private inFile(name: string): Share | undefined {
    return this.parts.rights.sharesInFile.find((share) => share.name === name);
  }

  private deadlineMs(): number {
    return this.parts.clock.monotonicMs() + this.parts.timeoutMs;
  }
}

function fieldsOf(json: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(json || "{}");
    if (typeof value === "object" && value !== null && !Array.isArray(value)) return { ...value };
  } catch {
    // Reported below.
  }
  throw invalid("settings must be a JSON object", 'send for example {"users": ["user:anna"]}');
}

/** A field that is null goes back to its default. */
function textOf(fields: Record<string, unknown>): string {
  return JSON.stringify(Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null)));
}
