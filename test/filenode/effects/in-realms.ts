import type { Vfs } from "../../../src/vfs/api.js";
import { type Operation, operations, type Tree } from "./operations.js";

/** The same operation two levels below the top of a realm (see `withRealms`), which has a parent of its own. */
function inRealm(operation: Operation, kind: "quota" | "subvolume"): Operation {
  const top = `home/${kind}`;
  const at = (path: string) => `${top}/in/${path}`;
  const moved = (tree: Tree): Tree => ({
    home: null,
    [top]: null,
    [`${top}/in`]: null,
    ...Object.fromEntries(Object.entries(tree).map(([path, content]) => [at(path), content])),
  });
  // What was staged lies in the realm's workspace.
  const inside = (path: string) =>
    path === "" ? top : path.startsWith(".holdfast") ? `${top}/${path}` : at(path);
  const seenFromInside = (vfs: Vfs) =>
    new Proxy(vfs, {
      get: (_, name: "stat") => (path: string) => vfs[name](inside(path)),
    });
  return {
    ...operation,
    name: `${operation.name}, in a ${kind}`,
    before: moved(operation.before),
    after: moved(operation.after),
    readOnly: (operation.readOnly ?? []).map(at),
    record: async (vfs) => {
      const record = await operation.record(seenFromInside(vfs));
      const { path, targetPath } = record;
      return { ...record, path: at(path ?? ""), targetPath: targetPath ? at(targetPath) : "" };
    },
  };
}

const WITHOUT_NAMES = /^(overwrite|truncate|append|set attributes)$/;
const withNames = operations.filter(({ name }) => !WITHOUT_NAMES.test(name));

/** The operations that change names, where renames from the share's root are rejected. */
export const inQuotas = withNames.map((operation) => inRealm(operation, "quota"));

/** And where links are refused too. */
export const inSubvolumes = withNames.map((operation) => inRealm(operation, "subvolume"));
