import type { v1 } from "../../wire/index.js";
import { NOTABLE_KINDS } from "../../wire/notable-events.js";
import { limits } from "../../wire/limits.js";
import type { AdminCalls } from "../../admin/endpoint.js";
import { askAny } from "../../admin/ask.js";
import { collectStatus } from "../../admin/status.js";
import type { CliContext } from "../context.js";
import { eventsOfAll } from "../../admin/read-events.js";

/** A file of the bundle. */
export interface Part {
  readonly name: string;
  readonly text: string;
}

const FETCH_MS = 3_000;
const LISTS = ["ListNodes", "ListMembers", "ListFailovers", "ListOperations", "ListSessions"] as const;

/** What the cluster says of itself; a question without a response becomes the error that it got. */
export async function clusterParts(context: CliContext): Promise<Part[]> {
  const status = await collectStatus(context);
  const reachable = status.filter(({ error }) => error === null);
  const parts: Part[] = [{ name: "status.json", text: json(status) }];
  for (const list of LISTS)
    parts.push({ name: `${list.slice(4).toLowerCase()}.json`, text: await asked(context, list) });
  const request: v1.IListEventsRequest = { kinds: [...NOTABLE_KINDS], limit: limits.notableEventsKeptMax };
  parts.push({
    name: "events.json",
    text: json(await eventsOfAll(context, request)),
  });
  const pages = reachable.flatMap(({ node, httpAddress }) =>
    ["metrics", "readyz?verbose"].map(async (page) => ({
      name: `${node}-${page.split("?")[0]}.txt`,
      text: await fetched(`http://${httpAddress}/${page}`),
    })),
  );
  return [...parts, ...(await Promise.all(pages))];
}

async function asked(context: CliContext, method: keyof AdminCalls): Promise<string> {
  try {
    return json(await askAny(context, method, { stale: true }));
  } catch (error) {
    return `${String(error)}\n`;
  }
}

async function fetched(url: string): Promise<string> {
  try {
    return await (await fetch(url, { signal: AbortSignal.timeout(FETCH_MS) })).text();
  } catch (error) {
    return `${url}: ${String(error)}\n`;
  }
}

/** Ids as people know them, and numbers of 64 bits. */
export function json(value: unknown): string {
  const plain = function (this: Record<string, unknown>, key: string, each: unknown): unknown {
    // Buffers have a form of their own, in which `each` is already.
    const before = this[key];
    if (before instanceof Uint8Array) return Buffer.from(before).toString("hex");
    return typeof each === "bigint" || each instanceof Error ? String(each) : each;
  };
  return `${JSON.stringify(value, plain, 2)}\n`;
}
