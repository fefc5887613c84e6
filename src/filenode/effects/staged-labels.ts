/**
 * Owner, group and mode for content that was written before its effect began, on a share with modes. Its mode on the storage is what
 * its client has asked for, or that of the original of a copy, so it never becomes less private.
 */
import type { Vfs } from "../../vfs/api.js";
import { expectIdentity } from "../../vfs/names.js";
import { v1 } from "../../wire/index.js";
import { labelsOf } from "./attributes.js";
import type { Effect } from "./outcome.js";

const READS = 0o444;
const OWNER = 0o700;
const GROUP = 0o070;
const OTHERS = 0o007;

/** Labels a new file or directory, durably, while it has only the hidden name `own`. */
export async function labelStaged(vfs: Vfs, own: string, effect: Effect): Promise<void> {
  if (effect.labels.length === 0) return;
  const { labels, ...rest } = labelsOf(effect);
  const label = (path: string, mode: number) =>
    vfs.setAttributes(path, { ...rest, labels: { ...labels, mode } });
  const stored = await expectIdentity(vfs, own);
  const most = labels?.mode ?? OWNER;
  // A file that is moved keeps its mode, whatever the node's umask has made of the staged content.
  if (!stored.directory && v1.PutRequest.decode(effect.description).original?.moved) return label(own, most);
  const labelFile = async (path: string) =>
    label(path, (await expectIdentity(vfs, path)).mode & (most | OWNER));
  if (stored.directory)
    for await (const names of vfs.names(own))
      await Promise.all(names.map((name) => labelFile(`${own}/${name}`)));
  const excluded = (stored.mode & READS & GROUP ? 0 : GROUP) | (stored.mode & READS & OTHERS ? 0 : OTHERS);
  await label(own, most & ~excluded);
}
