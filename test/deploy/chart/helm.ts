import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseAllDocuments } from "yaml";
import { isInstalled } from "../../lab/processes.js";

export const ROOT = fileURLToPath(new URL("../../../..", import.meta.url));
export const CHART = join(ROOT, "deploy", "helm");

/** The objects of `helm template hf`, with a values file. */
export function rendered(values: object, chart = CHART, ...flags: string[]) {
  const options = { encoding: "utf8", stdio: "pipe", input: JSON.stringify(values) } as const;
  const text = execFileSync("helm", ["template", "hf", chart, "--values=-", ...flags], options);
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}

/** For a `before` hook. */
export function skipWithout(context: Mocha.Context, ...programs: string[]): void {
  const absent = programs.filter((program) => !isInstalled(program));
  if (absent.length === 0) return;
  console.log(`      SKIPPED: not installed: ${absent.join(", ")}`);
  context.skip();
}
