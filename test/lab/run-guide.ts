import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "./network.js";

/** The first block of shell commands below a heading of the guide to `holdfast run`. */
export function commandsBelow(heading: string): string {
  const page = readFileSync(join(CHECKOUT, "docs/coding/run.md"), "utf8");
  return /^```sh\n(.*?)^```/ms.exec(page.split(`\n## ${heading}\n`)[1] ?? "")?.[1] ?? assert.fail(heading);
}
