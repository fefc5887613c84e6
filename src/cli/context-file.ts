import { accessSync, constants, readFileSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";
import type { TlsFlags } from "./tls.js";
import { usageError } from "./usage-error.js";

/** Where a cluster is, and the certificates for it. */
export interface SavedContext {
  readonly endpoints: readonly string[];
  readonly tls: TlsFlags | undefined;
}

/** `install` writes it, for root. */
export const HOST_CONTEXT = "/etc/holdfast/context.yaml";

export function userContext(env: NodeJS.ProcessEnv): string {
  return join(
    env["XDG_CONFIG_HOME"] || join(env["HOME"] || homedir(), ".config"),
    "holdfast",
    "context.yaml",
  );
}

/** The context file in force. An empty HOLDFAST_CONTEXT turns it off. */
export function findContextFile(env: NodeJS.ProcessEnv): string | undefined {
  const named = env["HOLDFAST_CONTEXT"];
  if (named !== undefined) return named || undefined;
  // A container may run as a uid that has no home.
  const hasHome = Boolean(env["XDG_CONFIG_HOME"] || env["HOME"]) || process.platform === "win32";
  return [...(hasHome ? [userContext(env)] : []), HOST_CONTEXT].find(isReadable);
}

function isReadable(file: string): boolean {
  try {
    accessSync(file, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}

/** Paths in the file are relative to it, also when it is reached through a symbolic link. */
export function readContextFile(file: string): SavedContext {
  try {
    // Loaded here: most commands run without a context file, and the parser is large.
    const { parse } = createRequire(import.meta.url)("yaml") as typeof import("yaml");
    const { endpoints, tls } = (parse(readFileSync(file, "utf8")) ?? {}) as {
      endpoints?: unknown;
      tls?: Record<string, unknown> | null;
    };
    if (!Array.isArray(endpoints)) throw new Error("endpoints must be a list of host:port");
    const path = (field: string) => {
      const value = tls?.[field];
      if (typeof value !== "string") throw new Error(`tls.${field} must name a file`);
      return resolve(dirname(realpathSync(file)), value);
    };
    return {
      endpoints: endpoints.map(String),
      tls: tls ? { tlsCa: path("ca"), tlsCert: path("cert"), tlsKey: path("key") } : undefined,
    };
  } catch (error) {
    const [why] = (error as Error).message.split("\n");
    throw usageError(`context file ${file}: ${why}`, "correct it, or set HOLDFAST_CONTEXT to another file");
  }
}
