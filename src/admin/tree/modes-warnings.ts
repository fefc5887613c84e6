/** Who has less access to a share than its lists say, once it has modes. */
import { octalMode } from "../../modes/mode-text.js";
import { may, NOBODY, W_OK, X_OK } from "../../modes/rules.js";
import { type AskedCluster, pages } from "../ask.js";
import { labelsOf, type OperatorTree } from "./tree.js";

const NAMES_SHOWN = 5;

/** `wasInUse`: it was served without modes until now. */
export async function modesWarnings(
  cluster: AskedCluster,
  tree: OperatorTree,
  share: string,
  wasInUse: boolean,
): Promise<string[]> {
  const root = labelsOf(await tree.find(`${share}:/`));
  const othersMay = (rights: number) => may(NOBODY, { ...root, type: "directory" }, rights);
  const ofRoot = `its root has owner ${root.uid}:${root.gid} and mode ${octalMode(root.mode)}, so other users cannot`;
  const closed = othersMay(X_OK) ? [] : [`${ofRoot} enter the share`];
  if (!wasInUse) return closed;
  const names: string[] = [];
  for await (const { users } of pages(cluster, "ListUsers", { stale: false }))
    names.push(...users.flatMap(({ name, ids }) => (ids ? [] : name)));
  const more = names.length > NAMES_SHOWN ? [`${names.length - NAMES_SHOWN} more users`] : [];
  const withoutUid = [...names.slice(0, NAMES_SHOWN), ...more, "certificates"].join(", ");
  return [
    ...(closed.length > 0 || othersMay(W_OK) ? closed : [`${ofRoot} add or remove files there`]),
    "files that were saved over SMB, WebDAV or gRPC belong to the nodes' user, so their authors can no longer change them",
    `accounts without a uid act as nobody: ${withoutUid}, and domain users unless hostIds is set`,
  ];
}
