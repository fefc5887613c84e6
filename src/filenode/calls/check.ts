/** Tells a protocol, before it begins a request of several steps, whether permissions and attributes allow all of them. */
import { DirectoryRight, VISIBLE } from "../../acl/rights.js";
import { checkDeletable } from "../../vfs/permissions.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Check } from "../api.js";
import type { NodeCore } from "../core.js";
import { aclsIn, aclsOn } from "../authorize.js";
import type { Caller, Resolved } from "../resolution.js";
import { closeDirectories, resolve } from "../resolve.js";
import { checkRemovable } from "./names.js";
import { checkRemovableBelow } from "./remove-tree.js";
import { deniedBelow, eachEntry, isSubtree } from "./walk.js";

/** Throws what the calls would. It changes nothing, and knows nothing of open handles. */
export async function checkCall(core: NodeCore, caller: Caller, check: Check): Promise<void> {
  core.assertOwner(caller.session);
  const { creates, replaces = false } = check;
  const use = creates === undefined && (check.access & ~VISIBLE) === 0 ? "read" : "write";
  try {
    const wanted = { use, access: check.access, creates, replaces, allowsRoot: true } as const;
    const resolved = await resolve(core, caller, check, wanted);
    const { vfs, path, stat } = resolved;
    if ((check.leadsTo ?? path) !== path)
      throw new HoldfastError(
        ErrorCode.ACCESS_DENIED,
        `${check.path}: a symbolic link on its way has changed meanwhile`,
      );
    if (stat === null || replaces) await checkNew(core, caller, resolved, check);
    if (stat === null) return;
    if (check.below !== undefined && stat.directory) await checkBelow(core, caller, resolved, check);
    if (!check.removes) return;
    await checkRemovable(resolved, stat, stat.directory, true);
    await checkDeletable(vfs, path, stat);
    if (isSubtree(stat)) await checkRemovableBelow(core, caller, resolved);
  } finally {
    closeDirectories(caller);
  }
}

async function checkNew(core: NodeCore, caller: Caller, resolved: Resolved, check: Check): Promise<void> {
  if (aclsIn(resolved.permissions) === null || !check.accessToNew) return;
  // The others have cached the descriptor of a directory that is to be replaced.
  const permissions = aclsOn(core, caller, resolved);
  const entry = { path: resolved.path, directory: check.creates === "directory" };
  await permissions.check({ ...entry, stored: await permissions.attributeOfNew(entry) }, check.accessToNew);
}

async function checkBelow(
  core: NodeCore,
  caller: Caller,
  { vfs, share, path: top, permissions }: Resolved,
  { access: wanted, below }: Check,
): Promise<void> {
  if (permissions === null) return;
  const skipsHidden = below === "listed" && core.aclMode(share) === "access-based";
  const user = core.identityOf(caller.session).name;
  const walk = (directory: string): Promise<void> =>
    eachEntry(vfs, directory, async (path, stat) => {
      const rights = await permissions.rightsTo({
        path: stat.link?.target ?? path,
        directory: stat.directory,
      });
      if (skipsHidden && (rights & VISIBLE) !== VISIBLE) return;
      const needed = wanted | (stat.directory ? DirectoryRight.list : 0);
      // What is written through a link is written outside the tree.
      const isOutside = stat.link !== undefined && (wanted & access.writeData) !== 0;
      if ((rights & needed) !== needed && !isOutside)
        throw deniedBelow(top, user, wanted & access.writeData ? "change" : "read");
      if (isSubtree(stat)) await walk(path);
    });
  await walk(top);
}
