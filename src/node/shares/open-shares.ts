import { sleep } from "../../runtime/wait.js";
import { readFile, stat } from "node:fs/promises";
import { ShareOwnership, type ShareRegister } from "../../vfs/shares/share-ownership.js";
import type { FileIdRegister } from "../../vfs/shares/file-ids.js";
import { ShareMonitor } from "../../vfs/shares/monitor.js";
import { MountGroups } from "../../vfs/shares/mount-group.js";
import { mountWith } from "../../vfs/shares/mounts.js";
import { filePermissionsOf } from "../../vfs/shares/open-root.js";
import { hasExactTimes } from "../../vfs/exact-times.js";
import { sambaAclRejection } from "../../vfs/shares/samba-acls.js";
import { markTree, protectionOf } from "../../vfs/shares/protection.js";
import { migrateOwners } from "../../vfs/owner-migration.js";
import { openShare } from "../../vfs/open-share.js";
import { ShareRoot } from "../../vfs/share-gate.js";
import { ThreadBudget, threadsForShares } from "../../vfs/thread-budget.js";
import type { Replica } from "../../replica/api.js";
import type { Runtime } from "../../runtime/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isServable } from "../../wire/oldest-version.js";
import type { NodeConfig } from "../config.js";
import type { NodeFence } from "../node-fence.js";
import { NODE_EXIT, NodeExitError } from "../../runtime/exit-codes.js";
import { isProtectedEverywhere, protectionLabels } from "./protection-labels.js";
import type { ServedShares } from "./served-shares.js";
import type { Share } from "./share-catalog.js";
import { defineShares, settingsOf } from "./share-settings.js";

const RETRY_MS = 200;
/** A node checks the shares in use every three seconds, and serves until its lease has run out after that. */
const LET_GO_MS = 7_000;

/** What the shares of a node stand on. */
interface ShareParts {
  readonly config: NodeConfig;
  readonly runtime: Runtime;
  readonly replica: Replica;
  readonly fence?: Pick<NodeFence, "syncFailed"> | null;
  readonly rights: { readonly sharesInFile: readonly Share[] };
  /** Those that the node will register with. `monitorFactory` adds which shares its file protects. */
  readonly labels: Record<string, string>;
  fatal(error: NodeExitError): void;
  /** Awaited each time a share's path was opened, before anything is served from it: a fence has to know the mount. */
  opened?(share: string, path: string): Promise<void>;
  /** Asked when another directory is at a share's path: why that overlaps another share; empty if it does not. */
  located?(share: Share): Promise<string>;
  /** Asked at each check: why the share is withheld for the sake of its files' permissions; empty if it is not. */
  protectionDoubt?(share: string): Promise<string>;
}

/** Makes the monitors of a node's shares; each checks its share once it is started. */
export function monitorFactory(parts: ShareParts): (share: Share) => ShareMonitor {
  const { config, runtime, replica } = parts;
  const waitForFormerNodes = () => sleep(runtime.scheduler, LET_GO_MS);
  const newId = () => Buffer.from(runtime.random.bytes(16)).toString("hex");
  const budget = new ThreadBudget(threadsForShares(process.env["UV_THREADPOOL_SIZE"]));
  const groups = new MountGroups();
  // Until then, nodes of an older release may serve the tree beside this one, which must leave it as they know it.
  const mayChangeTree = () => isServable(replica.state.cluster());
  Object.assign(parts.labels, protectionLabels(parts.rights.sharesInFile));
  const roots = new Map<string, ShareRoot>();
  return (share) => {
    const { name, path } = share;
    const current = () => config.shares.find((each) => each.name === name) ?? share;
    // A node that starts learns of later definitions before it opens the share.
    let opened = share;
    const register = shareRegister(replica, settingsOf(share));
    // Handles outlast the monitor of a share that is withheld, and have to reach the directory that the next one accepts.
    const key = `${name}:${path}`;
    const root =
      roots.get(key) ?? new ShareRoot(name, () => register.fileIds() === v1.FileIds.FILE_IDS_NUMBER);
    roots.set(key, root);
    return new ShareMonitor({
      root,
      node: config.name,
      share: name,
      path,
      isInFile: parts.rights.sharesInFile.some((each) => each.name === name),
      runtime,
      async open() {
        if (current().path === path) opened = current();
        const vfs = await openShare(opened, runtime.random, (error) => {
          const exit = () => parts.fatal(shareFailure(name, path, error));
          void (parts.fence ? parts.fence.syncFailed(name, exit) : exit());
        });
        try {
          await parts.opened?.(name, path);
        } catch (error) {
          await vfs.close();
          throw error;
        }
        return vfs;
      },
      mount: async (id) => mountWith(await readFile("/proc/self/mountinfo", "utf8").catch(() => ""), id),
      nodes: () => [...replica.state.members()].map((member) => member.name),
      serving: () =>
        [...replica.state.nodes()]
          .filter((node) => node.status === v1.NodeStatus.NODE_UP && node.shares.includes(name))
          .map((node) => node.name),
      ownership: new ShareOwnership({
        node: config.name,
        register,
        get adopt() {
          return current().adopt;
        },
        newId,
        waitForFormerNodes,
      }),
      fileIds: register,
      budget,
      groups,
      get acceptIncoherent() {
        return current().acceptIncoherent ?? false;
      },
      get filePermissions() {
        return filePermissionsOf(current());
      },
      contentRejection: async () => (await parts.located?.(opened)) || sambaAclRejection(path, current()),
      protectionDoubt: async () => (await parts.protectionDoubt?.(name)) ?? "",
      markTree() {
        if (!mayChangeTree()) return null;
        const settings = current();
        const protection = protectionOf(settings);
        if (protection === null) return Promise.resolve();
        if (!isProtectedEverywhere(replica.state, config.name, settings)) return null;
        return isAlsoServedOtherwise(settings, config.shares).then((isShared) =>
          isShared ? undefined : markTree(path, protection, { name: newId() }),
        );
      },
      async updateTree(vfs, isStopped) {
        if (!mayChangeTree() || isStopped()) return false;
        migrateOwners(vfs, isStopped).then(
          (files) =>
            files > 0 &&
            runtime.log.info({ share: name, files }, "migrated the owners of links, FIFOs and sockets"),
          (error: unknown) =>
            isStopped() ||
            runtime.log.warn(
              { share: name, error: String(error), next: "restart the node to try again" },
              "a copy of this share still lacks the owners of some links, FIFOs and sockets",
            ),
        );
        return true;
      },
    });
  };
}

/** True if the operator has accepted a second share of this directory with another protection. A mark would withhold that one. */
async function isAlsoServedOtherwise(share: Share, shares: readonly Share[]): Promise<boolean> {
  const idOf = ({ path }: Share) =>
    stat(path, { bigint: true }).then(
      ({ dev, ino }) => `${dev}:${ino}`,
      () => path,
    );
  for (const other of shares) {
    const mayOverlap = share.acceptOverlap || other.acceptOverlap;
    if (
      mayOverlap &&
      protectionOf(other) !== protectionOf(share) &&
      (await idOf(other)) === (await idOf(share))
    )
      return true;
  }
  return false;
}

/**
 * Looks at all shares for the first time. What they are to be is known only once this node has caught up with the others.
 * False: the node was stopped meanwhile.
 */
export async function startShares(
  parts: ShareParts & { settingsCommitted(): void },
  shares: Pick<ServedShares, "begin" | "all">,
  stopped: () => boolean,
): Promise<boolean> {
  const { config, runtime, replica } = parts;
  for (;;) {
    const deadlineMs = runtime.clock.monotonicMs() + config.options.proposalTimeoutMs;
    const known = await replica.readBarrier(deadlineMs).catch(() => null);
    if (stopped()) return false;
    if (known !== null) break;
    await sleep(runtime.scheduler, RETRY_MS);
  }
  void defineShares(parts, stopped).then(() => parts.settingsCommitted());
  if (!(await hasExactTimes()))
    runtime.log.warn(
      { next: "npm install --include=optional" },
      "file times are set with millisecond precision, so Windows may copy files again: the package koffi does not work here",
    );
  if (stopped()) return false;
  await Promise.all(shares.begin().map((monitor) => monitor.start()));
  // One line stands for all shares whose first check still runs.
  const slow = shares.all.find(({ checking }) => checking);
  for (const { unserved } of shares.all.filter((monitor) => monitor === slow || !monitor.checking))
    if (unserved !== "")
      process.stderr.write(`holdfast: ${config.name} serves no files for now: ${unserved}\n`);
  return !stopped();
}

/** The cluster's record of a share. */
function shareRegister(replica: Replica, settings: v1.IShareRecord): ShareRegister & FileIdRegister {
  const record = () => replica.state.cluster().shares.find((share) => share.name === settings.name);
  const kept = () => replica.state.cluster().uid !== "";
  /** Answers why the record says otherwise. Throws where nothing can be put on record now: that is no word against the share. */
  const define = async (share: v1.IShareRecord, replaces = ""): Promise<string> => {
    const { error } = await replica.propose({ defineShare: { share: { ...settings, ...share }, replaces } });
    if (error && error.code !== ErrorCode.PRECONDITION_FAILED) throw HoldfastError.fromDetail(error);
    return error?.message ?? "";
  };
  return {
    cluster() {
      const { uid, clusterId, formerUids } = replica.state.cluster();
      if (!kept()) return null;
      const share = record()?.uid ?? "";
      return { uid, name: clusterId, share, former: formerUids };
    },
    register: (uid, replaces) => define({ uid }, replaces),
    fileIds: () => (kept() ? (record()?.fileIds ?? v1.FileIds.FILE_IDS_UNSET) : null),
    async choose(fileIds) {
      await define({ fileIds });
    },
  };
}

function shareFailure(name: string, path: string, error: Error): NodeExitError {
  return new NodeExitError(
    NODE_EXIT.diskFailed,
    `share ${name} (${path}) failed: ${error.message}`,
    "check the share's storage, then start the node again",
    error,
  );
}
