import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { clusterParts } from "../bundle/cluster.js";
import { hostParts } from "../bundle/host.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { size } from "../../wire/format.js";
import { nodeConfig } from "../node-config.js";
import { printResponse } from "../output.js";

/** `holdfast debug bundle`: what support from afar needs, in one file. */
export async function debugBundle(
  context: CliContext,
  file: string,
  options: { readonly config?: string },
): Promise<number> {
  const host = options.config === undefined ? [] : hostParts(await nodeConfig(options.config));
  const parts = [...(await clusterParts(context)), ...host];
  const work = mkdtempSync(join(tmpdir(), "holdfast-bundle-"));
  const name = `holdfast-${hostname()}`;
  try {
    mkdirSync(join(work, name));
    for (const part of parts) writeFileSync(join(work, name, part.name), part.text);
    execFileSync("tar", ["-czf", resolve(file), "-C", work, name], { stdio: ["ignore", "ignore", "pipe"] });
  } catch (error) {
    throw new HoldfastError(
      ErrorCode.STORAGE_FAILED,
      `${file} cannot be written: ${(error as Error).message}`,
      {
        next: "give another path",
      },
    );
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  const bytes = statSync(file).size;
  const files = parts.map((part) => part.name);
  printResponse(
    context,
    { kind: "Bundle", file, bytes, files },
    `${file}: ${files.length} files, ${size(bytes)}. No keys, tokens or file contents; names of clients, hosts and files`,
  );
  if (host.length === 0)
    context.say("logs are not included. Next: run this on each host with --config /etc/holdfast/node.yaml");
  return EXIT.ok;
}
