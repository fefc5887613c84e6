import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freeBasePort } from "../ports.js";
import { Child, waitFor } from "../processes.js";

/** Where Debian keeps them. */
const MODULES = "/usr/lib/apache2/modules";

const OTHER = "www-data";

/** An Apache of its own on loopback, with mod_dav and one directory. */
export interface Apache {
  readonly url: string;
  /** What it serves. */
  readonly share: string;
  stop(): Promise<void>;
}

/** Null where Apache is not installed. */
export async function startApache(directory: string): Promise<Apache | null> {
  if (!existsSync(`${MODULES}/mod_dav.so`)) return null;
  const port = await freeBasePort([0]);
  const share = join(directory, "share");
  mkdirSync(share, { recursive: true });
  const modules = ["mpm_event", "authz_core", "dav", "dav_fs"].map(
    (name) => `LoadModule ${name}_module ${MODULES}/mod_${name}.so`,
  );
  // It refuses to serve as root.
  const user = process.getuid?.() === 0 ? [`User ${OTHER}`, `Group ${OTHER}`] : [];
  if (user.length > 0)
    for (const path of [directory, share]) execFileSync("chown", [`${OTHER}:${OTHER}`, path]);
  const config = join(directory, "apache.conf");
  writeFileSync(
    config,
    [
      `ServerRoot ${directory}`,
      "ServerName localhost",
      `Listen 127.0.0.1:${port}`,
      `PidFile ${join(directory, "pid")}`,
      `ErrorLog ${join(directory, "log")}`,
      ...modules,
      ...user,
      `DAVLockDB ${join(directory, "locks")}`,
      `DocumentRoot ${share}`,
      `<Directory ${share}>`,
      "Dav On",
      "Require all granted",
      "</Directory>",
      "",
    ].join("\n"),
  );
  const server = new Child("apache2", "apache2", ["-f", config, "-DFOREGROUND"]);
  const url = `http://127.0.0.1:${port}`;
  await waitFor("Apache", [server], 20_000, async () => ((await fetch(url)).status > 0 ? true : null));
  return { url, share, stop: () => server.stop() };
}
