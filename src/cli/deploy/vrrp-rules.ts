/** keepalived loads the rules for a waking host only when an instance starts, and nftables.service flushes them whenever it runs. */
import { type Change, isActive } from "./changes.js";
import {
  dropInFile,
  type InstalledFile,
  KEEPALIVED_UNIT,
  VRRP_RULES,
  WRITTEN_BY_INSTALL,
} from "./installed-files.js";
import { NFT } from "./nfs-rule.js";
import { attempt } from "./this-host.js";

/** The rules of a keepalived.conf as a file for nft, and the drop-in by which nftables.service loads it after each flush. */
export function vrrpRuleFiles(conf: string): InstalledFile[] {
  const loads = ["ExecStartPost", "ExecReload", "ExecStopPost"].map(
    (key) => `${key}=-${NFT} --file ${VRRP_RULES}\n`,
  );
  return [
    { path: VRRP_RULES, content: WRITTEN_BY_INSTALL + rulesOf(conf).join("") },
    { path: dropInFile("nftables.service"), content: `${WRITTEN_BY_INSTALL}[Service]\n${loads.join("")}` },
  ].map((file) => ({ ...file, mode: 0o644, isShown: true }));
}

/** A reload of keepalived leaves the rules of its running instances as they were. If nft fails, `status` says so. */
export function loadVrrpRules(haveChanged: boolean): Change[] {
  const command = [NFT, "--file", VRRP_RULES];
  if (!haveChanged || !isActive(KEEPALIVED_UNIT)) return [];
  return [{ text: command.join(" "), apply: () => void attempt(command) }];
}

/** The argument of nft in each `notify_backup`, with keepalived's variables replaced by the values that they have at that line. */
function rulesOf(conf: string): string[] {
  const values = new Map<string, string>();
  const expand = (text: string) =>
    text.replaceAll(/\$\{(\w+)\}/g, (_, name: string) => values.get(name) ?? "");
  return conf.split("\n").flatMap((line) => {
    const [, name, value = ""] = /^\$(\w+)=(.*)/.exec(line) ?? [];
    if (name !== undefined) values.set(name, value);
    const rules = /^\s*notify_backup "\S+ nft (.*)"/.exec(line)?.[1];
    // The definitions of the tables and chains name the address by a variable too.
    return rules === undefined ? [] : `${expand(expand(rules))}\n`;
  });
}
