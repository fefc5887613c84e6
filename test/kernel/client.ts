import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Guest, guestPrograms } from "../lab/guest/guest.js";
import { PASSWORD } from "../lab/lab.js";
import { CHECKOUT } from "../lab/network.js";

/** What the guests run, and their Debian packages. */
export const PROGRAMS = {
  ...guestPrograms("uml"),
  ...guestPrograms("qemu"),
  "mount.cifs": "cifs-utils",
  ...Object.fromEntries(["git", "rsync", "sqlite3", "fio", "perl"].map((name) => [name, name])),
};

/** Mounts share `demo` with the options of the manual, and `more`. Each mount has a connection and a cache of its own. */
export async function mount(guest: Guest, server: string, point: string, ...more: string[]): Promise<void> {
  const page = readFileSync(join(CHECKOUT, "docs", "smb.md"), "utf8");
  const manual = /`mount -t cifs \S+ \S+ -o (\S+)`/.exec(page)?.[1];
  if (manual === undefined) throw new Error("docs/smb.md has no mount line");
  const options = [manual, "nosharesock", ...more].join(",");
  await guest.must(["mkdir", "-p", point]);
  await guest.must(["mount", "-t", "cifs", `//${server}/demo`, point, "-o", options], {
    env: { PASSWD: PASSWORD },
  });
}

/** Runs a shell script that must succeed; returns its output. */
export function script(guest: Guest, text: string, cwd = "/"): Promise<string> {
  return guest.must(["bash", "-euo", "pipefail", "-c", text], { cwd });
}
