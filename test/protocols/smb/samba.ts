import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Writes a configuration with which Samba's programs keep what is theirs in the directory; answers its path. */
export function sambaConfig(directory: string): string {
  const places = ["private dir", "lock directory", "state directory", "cache directory"].map((place) => {
    const path = join(directory, place.replace(" ", "-"));
    mkdirSync(path);
    return `${place} = ${path}`;
  });
  const config = join(directory, "smb.conf");
  writeFileSync(config, ["[global]", "client min protocol = SMB3_00", ...places].join("\n"));
  return config;
}
