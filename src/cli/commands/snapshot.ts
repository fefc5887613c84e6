import { constants, setPriority } from "node:os";
import type { SnapshotFile } from "../../recovery/snapshot-file.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { count, num, size } from "../../wire/format.js";
import { inOurWords, nodeConfig } from "../node-config.js";
import { printResponse } from "../output.js";
import { fetchSnapshot } from "../snapshot/fetch.js";
import { dropOldest, targetOf } from "../snapshot/target.js";
import { GRANT_WAIT } from "../grant-wait.js";

/** `holdfast snapshot save`: the state of the cluster at one revision, in a file. */
export async function saveSnapshot(
  context: CliContext,
  path: string,
  keep: number | undefined,
): Promise<number> {
  // It may run beside a node, whose clients must not wait for it.
  setPriority(constants.priority.PRIORITY_LOW);
  const { file, folder } = targetOf(path, new Date(), keep !== undefined);
  const { head, bytes } = await fetchSnapshot(context, file, context.stale);
  const removed = folder === null || keep === undefined ? [] : dropOldest(folder, keep);
  const { clusterId: cluster, takenAt, node } = head;
  const revision = num(head.position?.index);
  printResponse(
    context,
    {
      kind: "SnapshotSave",
      file,
      bytes,
      revision,
      cluster,
      takenAt,
      node,
      removed,
    },
    [
      `${file}: cluster ${cluster} at revision ${revision}, ${size(bytes)}, from ${node}`,
      ...removed.map((name) => `removed ${name}`),
    ].join("\n"),
  );
  return EXIT.ok;
}

/** `holdfast snapshot status`: reads it whole, checks it, and loads it as a node would. */
export async function snapshotStatus(context: CliContext, file: string): Promise<number> {
  const { loadSnapshot, openSnapshot } = await import("../../recovery/snapshot-file.js");
  const snapshot = await openSnapshot(file);
  const { sessions, handles, locks, keys } = (await loadSnapshot(snapshot)).counts();
  const { bytes, digest: sha256 } = snapshot;
  const { clusterId: cluster, clusterUid, node, takenAt, build } = snapshot.head;
  const revision = num(snapshot.head.position?.index);
  printResponse(
    context,
    {
      kind: "Snapshot",
      file,
      bytes,
      sha256,
      cluster,
      clusterUid,
      takenAt,
      node,
      build,
      revision,
      sessions,
      handles,
      locks,
      keys,
    },
    [
      `${file} is valid: ${size(bytes)}, checksum matches, loads`,
      `cluster ${cluster} at revision ${revision}, taken ${takenAt} from ${node}`,
      counted(sessions, handles, locks, keys),
    ].join("\n"),
  );
  return EXIT.ok;
}

/** Options of `holdfast snapshot restore`. */
export interface RestoreOptions {
  readonly config: string;
  readonly beside?: boolean;
  readonly yes?: boolean;
}

/** `holdfast snapshot restore`: a data directory for a member of a new cluster. */
export async function restoreSnapshot(
  context: CliContext,
  file: string,
  options: RestoreOptions,
): Promise<number> {
  const config = await nodeConfig(options.config);
  const { openSnapshot } = await import("../../recovery/snapshot-file.js");
  const restore = await import("../../recovery/restore.js");
  const snapshot = await openSnapshot(file);
  restore.mustBeFree(config);
  if (options.beside !== true) {
    context.say(
      sharesQuestion(
        snapshot,
        config.shares.map(({ name, path }) => `${name} (${path})`),
      ),
    );
    context.say(GRANT_WAIT);
    await consent("Is the original cluster permanently stopped?", options.yes ?? false);
  }
  const restored = await inOurWords(() => restore.restoreSnapshot(snapshot, config, options.beside ?? false));
  const { sessions, handles, locks, keys } = restored.counts;
  const others = config.cluster.members.filter(({ name }) => name !== config.name).map(({ name }) => name);
  const next = `start ${config.name}${others.length === 0 ? "" : `, and ${others.join(" and ")} with empty data directories: they get the state from it`}`;
  const cluster = config.cluster.id;
  printResponse(
    context,
    {
      kind: "SnapshotRestore",
      node: config.name,
      cluster,
      ...restored,
      counts: undefined,
      ...restored.counts,
      next,
    },
    [
      `${config.name} has cluster ${cluster} as of ${snapshot.head.takenAt}: ${counted(sessions, handles, locks, keys)}`,
      `Next: ${next}`,
    ].join("\n"),
  );
  return EXIT.ok;
}

function sharesQuestion({ head }: SnapshotFile, shares: readonly string[]): string {
  const theirs = shares.length === 0 ? "" : ` takes over the shares ${shares.join(", ")}, and`;
  return `The restored cluster${theirs} excludes members of ${head.clusterId} that still run or restart.`;
}

/** What a state holds, in words. */
export function counted(sessions: number, handles: number, locks: number, keys: number): string {
  return [
    count(sessions, "session"),
    count(handles, "handle"),
    count(locks, "lock"),
    count(keys, "key"),
  ].join(", ");
}
