import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./npm.js";

/** The first program of the client's guide, as it stands there. */
export function firstProgram(): string {
  const guide = readFileSync(join(root, "docs", "coding", "client.md"), "utf8");
  const program = /## A first program[\s\S]*?```ts\n([\s\S]*?)```/.exec(guide)?.[1];
  if (program === undefined) throw new Error("docs/coding/client.md has no program under 'A first program'");
  return program;
}
