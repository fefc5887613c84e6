/** keepalived is the host's own service. What `install` replaces of it, `uninstall` puts back. */
import { copyFileSync, existsSync, renameSync } from "node:fs";
import type { Change } from "./changes.js";
import { contentOf, isFromBundle, KEEPALIVED } from "./installed-files.js";

const ORIGINAL = `${KEEPALIVED}.before-holdfast`;
/** What makes keepalived do more than hold our virtual IPs. */
const OTHER_WORK = /^\s*(vrrp_instance\s+(?!holdfast(-[\d.]+)?\s)\S|virtual_server\s|include\w*\s)/m;

/** Where the operator's own configuration is, if the host had one. */
export const originalKeepalived = (): string | undefined =>
  [KEEPALIVED, ORIGINAL, `${KEEPALIVED}.old`].find((path) => existsSync(path) && !isFromBundle(path));

/** Whether keepalived runs for Holdfast alone. */
export const isOurKeepalived = (): boolean =>
  isFromBundle(KEEPALIVED) && !OTHER_WORK.test(String(contentOf(KEEPALIVED)));

/** FILE.old does not last: the next change of the file replaces it. */
export function keepOriginalKeepalived(): Change[] {
  const original = originalKeepalived();
  if (original === undefined || original === ORIGINAL) return [];
  return [{ text: `copy ${original} to ${ORIGINAL}`, apply: () => copyFileSync(original, ORIGINAL) }];
}

export const restoreKeepalived = (original: string): Change => ({
  text: `restore ${KEEPALIVED} from ${original}`,
  apply: () => renameSync(original, KEEPALIVED),
});
