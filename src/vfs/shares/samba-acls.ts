import { openEntries } from "../directory-entries.js";
import { errnoOf } from "../../wire/errno.js";
import { extendedAttributes, NTACL, SAMBA_NTACL } from "../extended-attributes.js";

/** Top-level entries that are checked. */
const ENTRIES_MAX = 1_000;

/** The settings of a share that concern ACLs. */
export interface AclSettings {
  readonly acls?: boolean | undefined;
  readonly modes?: boolean | undefined;
  readonly acceptSambaAcls?: boolean | undefined;
}

/**
 * Why the directory is not served with these settings; empty if nothing speaks against it. In both cases files would be open to
 * every user of the share: their ACLs would not be enforced, or could not be read.
 */
export async function sambaAclRejection(
  root: string,
  { acls, modes, acceptSambaAcls }: AclSettings = {},
): Promise<string> {
  if (acls) return storageRejection(root, "acls");
  const name = acceptSambaAcls ? null : await firstWithAcl(root);
  if (name === null) return modes ? storageRejection(root, "modes") : "";
  return (
    `${name === "." ? "its root" : JSON.stringify(name)} has a Windows ACL, which this share would not enforce. ` +
    "Set acls: true for the share (after holdfast import files, if Samba wrote it), " +
    "or acceptSambaAcls: true to open every file to all users of the share"
  );
}

async function storageRejection(root: string, setting: string): Promise<string> {
  const system = await extendedAttributes();
  if (system === null) return `${setting}: true needs the optional package koffi`;
  if (await system.areKept(root)) return "";
  return `${setting}: true needs extended attributes (user.*), and this storage or mount keeps none`;
}

async function firstWithAcl(root: string): Promise<string | null> {
  const system = await extendedAttributes();
  if (system === null) return null;
  const hasAcl = (name: string) =>
    Promise.all([NTACL, SAMBA_NTACL].map((attribute) => system.getOwn(`${root}/${name}`, attribute))).then(
      (values) => values.some((value) => value !== null),
      (error: unknown) => {
        // Removed meanwhile, named in another encoding, or closed to the node: not served either way.
        if (errnoOf(error) === "ENOENT" || errnoOf(error) === "EACCES") return false;
        throw error;
      },
    );
  if (await hasAcl(".")) return ".";
  let seen = 0;
  for await (const entry of await openEntries(root)) {
    const name = entry.name.toString();
    if (await hasAcl(name)) return name;
    if (++seen === ENTRIES_MAX) break;
  }
  return null;
}
