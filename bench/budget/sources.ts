/** Attributes promises and allocated bytes to the lines of the source that cause them. */
import { existsSync, readFileSync } from "node:fs";
import type { HeapProfiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { SourceMap, type SourceMapPayload } from "node:module";
import { fileURLToPath } from "node:url";
import { promiseHooks } from "node:v8";
import type { BudgetNode, Operation } from "./node.js";

/** For each operation, the amount of one file by its place in the source. */
export type Sources = Map<Operation, Map<string, number>>;

const OWN = "/dist/src/";
const maps = new Map<string, SourceMap | null>();

/** Line and column count from 0. */
function placeOf(url: string, line: number, column: number, name: string | null): string {
  const file = `${url.startsWith("file:") ? fileURLToPath(url) : url}.map`;
  if (!maps.has(file)) {
    const payload = existsSync(file) && (JSON.parse(readFileSync(file, "utf8")) as SourceMapPayload);
    maps.set(file, payload ? new SourceMap(payload) : null);
  }
  const entry = maps.get(file)?.findEntry(line, column);
  const path = url.split(OWN)[1] ?? url;
  const isMapped = entry !== undefined && "originalLine" in entry;
  const place = isMapped ? `${path.replace(/js$/, "ts")}:${entry.originalLine + 1}` : `${path}:${line + 1}`;
  return `${place} ${name ?? ""}`.trim();
}

function add(amounts: Map<string, number>, place: string, amount: number): void {
  amounts.set(place, (amounts.get(place) ?? 0) + amount);
}

/** A promise belongs to the innermost line of the product on the stack. An async function makes one, and so does each await. */
export async function promiseSources(node: BudgetNode, files = 10): Promise<Sources> {
  const sources: Sources = new Map();
  await node.pass(async (operation, run) => {
    const amounts = new Map<string, number>();
    sources.set(operation, amounts);
    await run(1);
    const stop = promiseHooks.onInit(() => {
      const site = callSites().find((each) => each.getFileName()?.includes(OWN));
      if (site === undefined) return;
      const [line, column] = [(site.getLineNumber() ?? 1) - 1, (site.getColumnNumber() ?? 1) - 1];
      add(amounts, placeOf(site.getFileName() ?? "", line, column, site.getFunctionName()), 1 / files);
    }) as () => void;
    await run(files).finally(stop);
  });
  return sources;
}

function callSites(): NodeJS.CallSite[] {
  const usual = Reflect.get(Error, "prepareStackTrace") as unknown;
  Error.prepareStackTrace = (_, sites) => sites;
  const sites = new Error().stack as unknown as NodeJS.CallSite[];
  Reflect.set(Error, "prepareStackTrace", usual);
  return sites;
}

/** Sampled bytes belong to the innermost function of the product on the stack, or to the one into which that is inlined. */
export async function byteSources(node: BudgetNode, files = 50): Promise<Sources> {
  const sources: Sources = new Map();
  const session = new Session();
  session.connect();
  const sampling = {
    samplingInterval: 512,
    includeObjectsCollectedByMinorGC: true,
    includeObjectsCollectedByMajorGC: true,
  };
  await node.pass(async (operation, run) => {
    const amounts = new Map<string, number>();
    sources.set(operation, amounts);
    const visit = (
      { callFrame, selfSize, children }: HeapProfiler.SamplingHeapProfileNode,
      outer: string,
    ) => {
      const { url, lineNumber, columnNumber, functionName } = callFrame;
      const place = url.includes(OWN) ? placeOf(url, lineNumber, columnNumber, functionName) : outer;
      add(amounts, place, selfSize / files);
      for (const child of children) visit(child, place);
    };
    await session.post("HeapProfiler.startSampling", sampling);
    await run(files);
    visit((await session.post("HeapProfiler.stopSampling")).profile.head, "node");
  });
  session.disconnect();
  return sources;
}
