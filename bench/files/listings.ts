import { closeSync, mkdirSync, openSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { HoldfastCluster } from "../holdfast-cluster.js";
import { figure } from "../markdown.js";
import { spread } from "../results.js";
import { type Rounds, secondsOf } from "./figures.js";
import { type Run, run } from "./run.js";

const list = fileURLToPath(new URL("./list.js", import.meta.url));

export interface Listings {
  readonly counts: readonly number[];
  readonly cluster: HoldfastCluster;
  readonly cli: (...args: string[]) => Promise<Run>;
  readonly rounds: Rounds;
}

/** Directories of empty files, listed through the library and as a table; and what the nodes went through meanwhile. */
export async function listings({ counts, cluster, cli, rounds }: Listings): Promise<string[][]> {
  const before = await most(cluster, "elections_started_total");
  const all = counts.map((count) => {
    const name = `list-${count}`;
    writeEmptyFiles(join(cluster.share, name), count);
    const endpoints = cluster.addresses.join(",");
    return {
      count,
      library: rounds.add("holdfast", `list ${count}, library`, count, "entries", () =>
        run(process.execPath, [list, endpoints, `demo:/${name}`]),
      ),
      table: rounds.add("holdfast", `list ${count}, table`, count, "entries", () =>
        cli("files", "ls", `demo:/${name}`),
      ),
    };
  });
  let heldMs = 0;
  for (const { library, table } of all) {
    await rounds.inTurns([library, table]);
    heldMs = Math.max(heldMs, 1_000 * (await most(cluster, "event_loop_delay_max_seconds")));
  }
  return [
    ...all.flatMap(({ count, library, table }) => [
      [`list ${figure(count)} entries with the library`, spread(secondsOf(library), "s")],
      ["with `holdfast files ls`", spread(secondsOf(table), "s")],
    ]),
    ["longest delay of a node's event loop meanwhile", figure(heldMs, "ms")],
    ["elections meanwhile", String((await most(cluster, "elections_started_total")) - before)],
  ];
}

export function writeEmptyFiles(directory: string, count: number): void {
  mkdirSync(directory);
  for (let i = 0; i < count; i++) closeSync(openSync(join(directory, `file-${i}`), "w"));
}

/** The greatest value of a metric at any node. */
async function most(cluster: HoldfastCluster, metric: string): Promise<number> {
  const values = cluster.http.map(async (address) => {
    const text = await (await fetch(`http://${address}/metrics`)).text();
    const value = new RegExp(`^holdfast_${metric}(?:\\{[^}]*\\})? (\\S+)$`, "m").exec(text)?.[1];
    if (value === undefined) throw new Error(`${address} has no metric ${metric}`);
    return Number(value);
  });
  return Math.max(...(await Promise.all(values)));
}
