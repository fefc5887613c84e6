/** What the rule of restores has to say, in sentences. */
import type { Session } from "../../client/session.js";
import type { AskedCluster } from "../ask.js";
import { ownerNames } from "./owners.js";
import type { Notice } from "./restore-rule.js";

const SAYS: Readonly<Record<Notice["kind"], (accounts: string) => string>> = {
  narrowed: (accounts) => `narrowed for ${accounts}, who had more access than the tree allows now`,
  withheld: (accounts) => `not opened to ${accounts}, who had less access than the directory passes on now`,
  widened: (accounts) => `more access for ${accounts}`,
};

/** Without `nameOf`, accounts are shown by their ids. */
export function noticeText(
  { kind, accounts, file, files }: Notice,
  nameOf = (account: string) => account.replace(":", " "),
): string {
  return `${file}${files > 1 ? ` and ${files - 1} more` : ""}: ${SAYS[kind](accounts.map(nameOf).join(", "))}`;
}

/** The same with the names that the cluster knows. The restore is done, so this never fails. */
export async function namedNotices(
  cluster: AskedCluster,
  session: Session,
  notices: readonly Notice[],
): Promise<string[]> {
  const nameOf = async (account: string): Promise<string> => {
    const [kind, number] = account.split(":");
    if (number !== undefined) {
      const ids = { uid: Number(number), gid: Number(number) };
      const { owner, group } = (await ownerNames(cluster, [ids]))(ids);
      return kind === "uid" ? `user ${owner}` : `group ${group}`;
    }
    if (account === "others") return account;
    const [found] = await session.lookUpAccounts([account]).catch(() => []);
    return found?.name ? [found.domain, found.name].filter(Boolean).join("\\") : account;
  };
  const names = new Map<string, string>();
  for (const account of new Set(notices.flatMap(({ accounts }) => accounts)))
    names.set(account, await nameOf(account));
  return notices.map((notice) => noticeText(notice, (account) => names.get(account) ?? account));
}
