import { accessSync, constants, realpathSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { readYamlFile } from "../node/yaml-file.js";
import { HoldfastError } from "../wire/errors.js";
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
  const next = "correct it, or set HOLDFAST_CONTEXT to another file";
  const wrong = (why: string) => usageError(`context file ${file}: ${why}`, next);
  const { endpoints, tls } = readFields(file, next);
  if (!Array.isArray(endpoints)) throw wrong("endpoints must be a list of host:port");
  const path = (field: string) => {
    const value = (tls as Record<string, unknown>)[field];
    if (typeof value !== "string") throw wrong(`tls.${field} must name a file`);
    return resolve(dirname(realpathSync(file)), value);
  };
  return {
    endpoints: endpoints.map(String),
    tls: tls ? { tlsCa: path("ca"), tlsCert: path("cert"), tlsKey: path("key") } : undefined,
  };
}

function readFields(file: string, next: string): Record<string, unknown> {
  try {
    return readYamlFile(file, next);
  } catch (thrown) {
    const { message, extras } = HoldfastError.from(thrown);
    throw usageError(`context file ${message}`, extras.next ?? next);
  }
}
