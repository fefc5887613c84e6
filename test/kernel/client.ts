import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Guest, guestPrograms } from "../lab/guest/guest.js";
import { type Lab, PASSWORD } from "../lab/lab.js";
import { CHECKOUT } from "../lab/network.js";

/** What the guests run, and their Debian packages. */
export const PACKAGES = {
  ...guestPrograms("uml"),
  ...guestPrograms("qemu"),
  "mount.cifs": "cifs-utils",
  ...Object.fromEntries(["git", "rsync", "sqlite3", "fio", "perl", "strace"].map((name) => [name, name])),
};

/** Mounts share `demo` with the options of the manual, and `more`. Each mount has a connection and a cache of its own. */
export async function mount(guest: Guest, server: string, point: string, ...more: string[]): Promise<void> {
  const page = readFileSync(join(CHECKOUT, "docs", "clients", "smb.md"), "utf8");
  const manual = /`mount -t cifs \S+ \S+ -o (\S+)`/.exec(page)?.[1];
  if (manual === undefined) throw new Error("docs/clients/smb.md has no mount line");
  const options = [manual, "nosharesock", ...more].join(",");
  await guest.must(["mkdir", "-p", point]);
  await guest.must(["mount", "-t", "cifs", `//${server}/demo`, point, "-o", options], {
    env: { PASSWD: PASSWORD },
  });
}

/** Where this process finds a file of the share, past all clients and nodes. */
export function onStorage(lab: Lab, path: string): string {
  return lab.nodes[0].host.path(join(lab.mountPoint, "demo", path));
}

/** The words that run a shell script up to its first error. */
export function bash(text: string): string[] {
  return ["bash", "-euo", "pipefail", "-c", text];
}

/** Runs a shell script that must succeed; returns its output. */
export function script(guest: Guest, text: string, cwd = "/"): Promise<string> {
  return guest.must(bash(text), { cwd });
}
