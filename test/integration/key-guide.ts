import assert from "node:assert/strict";
import { join } from "node:path";
import { freePorts } from "./cluster.js";
import { stepsOf, typeSteps } from "./terminal.js";

/** Runs the printed commands about resume keys of a page. `holdfast`: the command line of that program. */
export async function followKeyGuide(
  page: string,
  {
    directory,
    endpoints,
    examples,
    holdfast,
  }: Readonly<Record<"directory" | "endpoints" | "examples" | "holdfast", string>>,
): Promise<void> {
  const steps = stepsOf(page);
  const first = steps.findIndex(({ command }) => command.includes("counter-server.mjs"));
  assert.ok(first >= 0 && steps.length - first >= 6, "the page has no commands about resume keys");
  const [a, b] = (await freePorts(2)).map(String) as [string, string];
  const local = (text: string) =>
    text
      .replaceAll(/\b880([12])\b/g, (_, which) => (which === "1" ? a : b))
      .replaceAll("/tmp/counters", join(directory, "counters"))
      .replaceAll("npx holdfast", holdfast)
      .replace("node examples/", `${process.execPath} ${examples}/`);
  await typeSteps(
    steps.slice(first),
    { cwd: directory, env: { HOLDFAST_ENDPOINTS: endpoints, no_proxy: "*" } },
    local,
  );
}
