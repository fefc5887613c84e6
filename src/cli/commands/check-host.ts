import type { Finding } from "../../node/preflight/share.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { nodeConfig } from "../node-config.js";
import { type Column, printListing } from "../output.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";

const COLUMNS: readonly Column<Finding>[] = [
  { title: "CHECK", show: ({ check }) => check },
  { title: "RESULT", show: ({ result }) => (result === "fail" ? "FAIL" : result) },
  { title: "FOUND", text: true, show: ({ text }) => text },
];

/** `holdfast check host`: whether the node of a configuration can run on this host. */
export async function checkHost(context: CliContext, options: { readonly config: string }): Promise<number> {
  const config = await nodeConfig(options.config);
  const host = await import("../../node/preflight/host.js");
  const owner = await host.otherOwner(config.data);
  // What root makes in the directories the node could not use afterwards, and what root may do it may not.
  if (owner !== null)
    throw usageError(
      `${config.data} belongs to ${owner}, but this command runs as root`,
      `sudo -u ${quoted(owner)} holdfast check host --config ${quoted(options.config)}`,
    );
  const rows = await host.checkHost(config);
  printListing(context, { kind: "HostCheck", columns: COLUMNS, rows });
  if (rows.some(({ result }) => result === "fail")) return EXIT.failure;
  return rows.some(({ result }) => result === "warn") ? EXIT.degraded : EXIT.ok;
}
