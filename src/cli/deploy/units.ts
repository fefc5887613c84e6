import { existsSync } from "node:fs";
import { type Account, type Change, isActive, systemctl } from "./changes.js";
import { PROGRAM } from "./install-checks.js";
import { unitFile } from "./installed-files.js";
import { unitWord, withLine } from "./template.js";

/** For a unit that the configuration no longer needs. */
export function turnOff(unit: string): Change[] {
  return existsSync(unitFile(unit)) && isActive(unit) ? [systemctl("disable", "--now", unit)] : [];
}

/** Fills in what only the host knows: where Node.js and Holdfast are, and the account. */
export function unitFor(unit: string, { name, gid }: Account): string {
  const text = unit
    .replace("ExecStart=/usr/bin/node", () => `ExecStart=${unitWord(process.execPath)}`)
    .replace(/ \/opt\/holdfast(\S+)/, (_, rest: string) => ` ${unitWord(PROGRAM + rest)}`)
    .replace("file:///opt/holdfast", () => `file://${encodeURI(PROGRAM).replaceAll("%", "%%")}`);
  return withLine(withLine(withLine(text, "SocketUser=", name), "User=", name), "Group=", String(gid));
}
