import { readFileSync } from "node:fs";
import { packagePath } from "../runtime/package-path.js";
import { usageError } from "./usage-error.js";

/** Only a data directory of that store needs it, and says so when it is opened. */
const ROCKSDB = "@salto-io/rocksdb";

/**
 * What only nodes need is optional in the package: a program that is a client installs neither database nor server. Throws where
 * any of it is missing, before a node is started that would fail with a stack trace.
 */
export function requireNodeParts(): void {
  const { optionalDependencies } = JSON.parse(readFileSync(packagePath("package.json"), "utf8")) as {
    optionalDependencies: Record<string, string>;
  };
  const missing = Object.keys(optionalDependencies).filter((name) => name !== ROCKSDB && !isInstalled(name));
  if (missing.length > 0)
    throw usageError(
      `this installation is for clients only: nodes need ${missing.join(", ")} too`,
      "npm install --include=optional",
    );
}

function isInstalled(name: string): boolean {
  try {
    import.meta.resolve(name);
    return true;
  } catch {
    return false;
  }
}
