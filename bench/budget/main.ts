/**
 * Prints what each small-file operation costs one node, in counts that a loaded machine hardly changes.
 *
 *   --promises, --bytes   also list the lines of the source that cause them
 *   --calls               also count system calls, with strace and as root, and list those on the share
 *   --only TEXT           list only operations whose name has this text, such as "NFS lock"
 *   --in TEXT             list only lines whose path has this text, such as "protocols/"
 *   --top N               lines of each list (40)
 *   --warm N              files of the warm-up (300); optimized code allocates less
 */
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import { NODE_FLAGS } from "../../src/node/process-settings.js";
import { packagedNode } from "../../test/runner/packaged-node.js";
import { allocatedBytes, countBytes, countResources, countSystemCalls, type Table } from "./counts.js";
import { BudgetNode, OPERATIONS } from "./node.js";
import { byteSources, promiseSources, type Sources } from "./sources.js";

const { values: asked } = parseArgs({
  options: {
    promises: { type: "boolean" },
    bytes: { type: "boolean" },
    calls: { type: "boolean" },
    only: { type: "string", default: "" },
    in: { type: "string", default: "" },
    top: { type: "string", default: "40" },
    warm: { type: "string", default: "300" },
  },
});

const rounded = (amount: number) => Number(amount.toFixed(amount < 20 ? 1 : 0));
const largestFirst = (amounts: Iterable<[string, number]>) => [...amounts].sort(([, a], [, b]) => b - a);

function printSources(what: string, sources: Sources): void {
  for (const [operation, amounts] of sources) {
    if (!operation.includes(asked.only)) continue;
    const parts = new Map<string, number>();
    for (const [place, amount] of amounts) {
      const [part = place] = place.split("/");
      parts.set(part, (parts.get(part) ?? 0) + amount);
    }
    const sums = largestFirst(parts).map(([part, amount]) => `${part} ${rounded(amount)}`);
    console.log(`\n${operation}, ${what}: ${sums.join(", ")}`);
    const lines = largestFirst(amounts).filter(([place]) => place.includes(asked.in));
    for (const [place, amount] of lines.slice(0, Number(asked.top)))
      console.log(`${String(rounded(amount)).padStart(8)}  ${place}`);
  }
}

function printTable(tables: readonly Table[]): void {
  const rows = OPERATIONS.map((operation) => {
    const counts = tables.flatMap((table) => Object.entries(table.get(operation) ?? {}));
    return { operation, counts };
  });
  const line = (head: string, cells: unknown[]) =>
    console.log(head.padEnd(12) + cells.map((cell) => String(cell).padStart(14)).join(""));
  line("", rows[0]?.counts.map(([name]) => name) ?? []);
  for (const { operation, counts } of rows)
    line(
      operation,
      counts.map(([, count]) => rounded(count)),
    );
}

async function measure(): Promise<void> {
  const node = await BudgetNode.start();
  try {
    await node.pass((_, run) => run(Number(asked.warm)));
    const tables = [await countBytes(node)];
    if (asked.bytes) printSources("bytes", await byteSources(node));
    tables.unshift(await countResources(node));
    if (asked.promises) printSources("promises", await promiseSources(node));
    if (asked.calls) {
      const table = await countSystemCalls(node, (operation, calls) => {
        if (operation.includes(asked.only))
          console.log(`\n${operation}\n${calls.join("\n").replaceAll(node.share, "")}`);
      });
      tables.push(table);
    }
    printTable(tables);
  } finally {
    await node.stop();
  }
}

if (allocatedBytes() === undefined) {
  const args = [...NODE_FLAGS, ...process.argv.slice(1)];
  process.exit(spawnSync(await packagedNode(), args, { stdio: "inherit" }).status ?? 1);
}
await measure();
process.exit(0);
