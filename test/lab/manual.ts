import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "./network.js";

/** The blocks of shell commands below a heading of a page in docs/, up to the next heading. */
export function commandsOf(page: string, heading: string): [string, ...string[]] {
  const text = readFileSync(join(CHECKOUT, "docs", `${page}.md`), "utf8");
  const section = text.split(/^#{2,} /m).find((each) => each.startsWith(heading)) ?? "";
  const [first, ...others] = [...section.matchAll(/^```sh\n(.*?)\n```/gms)].map(([, block = ""]) => block);
  if (first === undefined) throw new Error(`docs/${page}.md has no commands below "${heading}"`);
  return [first, ...others];
}
