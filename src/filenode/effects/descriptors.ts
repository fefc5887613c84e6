/** What effects do with security descriptors. `effect.descriptor` is empty on a share without ACLs. */
import { decodeDescriptor } from "../../acl/descriptor.js";
import { applyChange, inherit } from "../../acl/inheritance.js";
import { encodeNtacl } from "../../acl/ntacl.js";
import type { Vfs } from "../../vfs/api.js";
import type { v1 } from "../../wire/index.js";
import { storedDescriptor } from "../acls.js";
import type { Effect } from "./outcome.js";
import { readDescriptor } from "../../vfs/directory.js";

/** Gives a new file its descriptor, durably, while it has only the hidden name `own`. */
export async function protectNew(vfs: Vfs, own: string, { descriptor }: Effect): Promise<void> {
  if (descriptor.length > 0) await vfs.setAttributes(own, { descriptor });
}

/** The same for the files that were staged in a new directory. */
export async function protectStaged(vfs: Vfs, own: string, effect: Effect): Promise<void> {
  if (effect.descriptor.length === 0) return;
  const directory = storedDescriptor(effect.descriptor);
  const descriptor = encodeNtacl(inherit(directory, directory, false));
  for await (const names of vfs.names(own))
    await Promise.all(names.map((name) => vfs.setAttributes(`${own}/${name}`, { descriptor })));
}

/** A file without a descriptor would get the permissions of its new directory: it is given those that it has now. */
export async function keepInherited(vfs: Vfs, { path, descriptor }: Effect): Promise<void> {
  if (descriptor.length > 0 && (await readDescriptor(vfs, path)) === null)
    await vfs.setAttributes(path, { descriptor });
}

/** The file's attribute after a change. It is merged here, where changes of one file run one at a time. */
export async function changedDescriptor(
  vfs: Vfs,
  effect: Effect,
  change: v1.ISecurityChange,
): Promise<Uint8Array> {
  const present = storedDescriptor((await readDescriptor(vfs, effect.path)) ?? effect.descriptor);
  return encodeNtacl(
    applyChange(present, decodeDescriptor(change.descriptor ?? new Uint8Array(0)), change.parts ?? 0),
  );
}
