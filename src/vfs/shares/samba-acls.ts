import { opendir } from "node:fs/promises";
import { errnoOf } from "../../wire/errno.js";
import { extendedAttributes } from "../extended-attributes.js";

const NT_ACL = "security.NTACL";
/** Entries of the first level that are looked at. */
const ENTRIES_MAX = 1_000;

/**
 * Why the directory is not served unless `acceptSambaAcls` is set; empty if nothing speaks against it. Samba's acl_xattr keeps
 * Windows ACLs in an attribute that only Samba enforces: served by Holdfast, those files would be open to every user of the share.
 */
export async function sambaAclRefusal(root: string): Promise<string> {
  const name = await firstWithAcl(root);
  if (name === null) return "";
  return (
    `${name === "." ? "its root" : JSON.stringify(name)} has a Windows ACL from Samba (${NT_ACL}), which Holdfast does not enforce: ` +
    "every user of the share could read every file. Set acceptSambaAcls: true for the share to serve it all the same"
  );
}

async function firstWithAcl(root: string): Promise<string | null> {
  const system = await extendedAttributes();
  if (system === null) return null;
  const hasAcl = (name: string) =>
    system.getOwn(`${root}/${name}`, NT_ACL).then(
      (value) => value !== null,
      (error: unknown) => {
        // Removed meanwhile, named in another encoding, or closed to the node: not served either way.
        if (errnoOf(error) === "ENOENT" || errnoOf(error) === "EACCES") return false;
        throw error;
      },
    );
  if (await hasAcl(".")) return ".";
  let seen = 0;
  for await (const { name } of await opendir(root)) {
    if (await hasAcl(name)) return name;
    if (++seen === ENTRIES_MAX) break;
  }
  return null;
}
