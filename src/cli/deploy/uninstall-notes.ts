/** What `uninstall` leaves on a host, and how to go on. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { z } from "zod";
import { MONITOR_SETTINGS } from "../../fence/ceph-layout.js";
import { fenceSchema } from "../../node/schema/fence.js";
import { readYamlFile } from "../../node/yaml-file.js";
import { quoted } from "../../wire/shell.js";
import { DATA, ETC, UNITS } from "./bundle.js";
import { CONFIG, contentOf, unitFile } from "./installed-files.js";
import { lineOf } from "./template.js";

const optional = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);

/** A configuration that no node would start with must not prevent its removal. */
const fieldsSchema = z.object({
  name: optional(z.string()),
  data: optional(z.string()),
  shares: optional(z.array(z.unknown())),
  shareRoots: optional(z.array(z.string())),
  audit: optional(z.object({ file: z.string() })),
  fence: optional(fenceSchema),
});

function installedFields(): z.infer<typeof fieldsSchema> {
  try {
    return fieldsSchema.parse(readYamlFile(CONFIG, ""));
  } catch {
    return {};
  }
}

/** Call it before anything is removed. It does not look at the shared storage, which may hang. */
export function dataNotes(): { kept: string[]; next: string[] } {
  const { name, data = DATA, shares = [], shareRoots = [], audit, fence } = installedFields();
  const user = lineOf(String(contentOf(unitFile(UNITS[0])) ?? ""), "User=");
  const directory = resolve(ETC, data);
  const isCoordinatorAlone = name !== undefined && shares.length + shareRoots.length === 0;
  const kept = [
    existsSync(directory) && `the data directory ${directory}`,
    !isCoordinatorAlone &&
      `the shares${shareRoots.length > 0 ? ` in ${shareRoots.join(", ")}` : ""}, and their mounts`,
    audit && `the audit log ${resolve(ETC, audit.file)}`,
    user && `the user ${user}, who owns the data`,
  ];
  const resets = Object.keys(MONITOR_SETTINGS).map((setting) => `ceph config rm mon ${setting}`);
  const next = [
    "To bring the node back with its data: holdfast install BUNDLE",
    `To remove it from a cluster that goes on, on another host: holdfast members remove ${quoted(name ?? "NAME")}`,
    fence?.ceph &&
      `All hosts share the fence's Ceph key. After the last one: ceph auth rm ${quoted(`client.${fence.ceph.user}`)}`,
    fence?.ceph?.markDown && `Ceph keeps what --tune-storage has set. For its defaults: ${resets.join("; ")}`,
  ];
  const present = (lines: (string | false | undefined)[]) => lines.flatMap((line) => line || []);
  return { kept: present(kept), next: present(next) };
}
