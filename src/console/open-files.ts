import type { Decoded } from "../wire/decoded.js";
import { searchable } from "../wire/folded.js";
import type { v1 } from "../wire/index.js";
import { type AskedCluster, askAny } from "../admin/ask.js";
import { isAdvisory, isToEnd, protocolOf, type ShownLock, WEBDAV_CLIENT } from "../admin/records.js";
import { userOf } from "../wire/handle-user.js";
import { sidOfPrincipal } from "../auth/identity.js";
import { domainClientOf } from "../wire/domain-client.js";
import { hex } from "../wire/format.js";
import { leaseText } from "../wire/lease-state.js";
import { lockPath } from "../wire/named-locks.js";
import type { Names } from "./names.js";
import type { OpenFilesPage, OpenFileView, Picture } from "./picture.js";

/** Rows of a page. */
const SHOWN = 100;
/** How many are looked through; what lies behind them is for `holdfast handles`. */
const READ_MAX = 50_000;
/** How old a list may be. A long one may be older: reading takes a tenth of the time, unless it is slow. */
const FRESH_MS = 1_000;
const REST = 9;
const OLD_MS = 10_000;
/** Per file; `holdfast locks` lists all. */
const LOCKS_SHOWN = 3;

interface Kept {
  readonly view: Omit<OpenFileView, "waiting">;
  readonly openedMs: number;
  /** What is searched. */
  readonly words: string;
}

/** Which part of the list is wanted. */
export interface Wanted {
  /** In path, user, client, protocol or node. */
  readonly word: string;
  /** The number of its first row. */
  readonly from: number;
  /** Of a list that somebody reads: leaves out what was opened since. Zero: nothing. */
  readonly upTo: number;
}

/** The open files of the cluster, read once for all browsers. */
export class OpenFiles {
  /** The newest first. */
  private files: readonly Kept[] = [];
  /** The SIDs of users whose sessions do not tell their names. */
  private unnamed: readonly string[] = [];
  private whole = true;
  private readAtMs = 0;
  private readAgainMs = 0;
  /** Changes made here; the list knows the first so many of them. */
  private changes = 1;
  private known = 0;
  private reading: Promise<void> | null = null;

  constructor(private readonly context: AskedCluster) {}

  /** Something was changed: the next page is of a list that knows it. */
  outdated(): void {
    this.changes += 1;
  }

  /** Files that block another client first, then the newest. */
  async page({ word, from, upTo }: Wanted, waits: Picture["waits"], names: Names): Promise<OpenFilesPage> {
    while (this.known < this.changes) await this.reread();
    if (Date.now() >= this.readAgainMs) {
      const reading = this.reread().catch(() => undefined);
      // A first view waits for the current list; a refresh does not.
      if (upTo === 0) await reading;
    }
    const nameOf = await names.of([...this.unnamed, ...waits.map(({ who }) => who)]);
    const nameIn = ({ who, sid }: Kept["view"]) => (who === sid ? nameOf(sid).name : who);
    const waiting = new Map<string, string[]>();
    for (const { who, holders } of waits)
      for (const { handle } of holders)
        waiting.set(handle, [...(waiting.get(handle) ?? []), nameOf(who).name]);
    const wanted = searchable(word);
    const found = this.files.filter(
      ({ words, view }) => words.includes(wanted) || searchable(nameIn(view)).includes(wanted),
    );
    // A list of one page can be read while it grows.
    const until = upTo === 0 || found.length <= SHOWN ? Infinity : upTo;
    const inTheWay = found.filter(({ view }) => waiting.has(view.handle));
    const others = found.filter(({ view, openedMs }) => openedMs <= until && !waiting.has(view.handle));
    const sorted = [...inTheWay, ...others];
    // Files were closed since: the last page then, not an empty one.
    const first = Math.max(0, Math.min(from, sorted.length - 1));
    const start = first - (first % SHOWN);
    const agedMs = Date.now() - this.readAtMs;
    return {
      files: sorted.slice(start, start + SHOWN).map(({ view }) => ({
        ...view,
        who: nameIn(view),
        sinceMs: view.sinceMs + agedMs,
        waiting: waiting.get(view.handle) ?? [],
      })),
      from: start,
      found: sorted.length,
      total: this.files.length,
      upTo: until === Infinity ? (this.files[0]?.openedMs ?? 0) : until,
      newer: found.length - sorted.length,
      whole: this.whole,
    };
  }

  private reread(): Promise<void> {
    this.reading ??= this.read().finally(() => {
      this.reading = null;
    });
    return this.reading;
  }

  private async read(): Promise<void> {
    const began = Date.now();
    const { changes } = this;
    const { endpoints, timeoutMs } = this.context;
    const files: Kept[] = [];
    let pageToken = "";
    do {
      const reply = await askAny({ endpoints, timeoutMs }, "ListHandles", { stale: true, pageToken });
      const sessions = new Map(reply.sessions.map((session) => [session.id, session]));
      const leases = new Map(reply.leases.map((lease) => [hex(lease.clientGuid) + hex(lease.key), lease]));
      for (const handle of reply.handles.filter((each) => !isLockClaim(each))) {
        const lease = leases.get(hex(handle.clientGuid) + hex(handle.leaseKey));
        files.push(viewOf(handle, sessions.get(handle.sessionId), lease, reply.clusterTimeMs));
      }
      // The claims follow the last file.
      pageToken = reply.handles.some(isLockClaim) ? "" : reply.nextPageToken;
    } while (pageToken !== "" && files.length < READ_MAX);
    this.files = files.sort((a, b) => b.openedMs - a.openedMs);
    this.unnamed = [...new Set(files.flatMap(({ view }) => (view.who === view.sid ? [view.sid] : [])))];
    this.whole = pageToken === "";
    this.known = changes;
    this.readAtMs = Date.now();
    this.readAgainMs = this.readAtMs + Math.min(OLD_MS, Math.max(FRESH_MS, REST * (this.readAtMs - began)));
  }
}

/** A node lists the holders and waiters of named locks as handles without a file. They have a page of their own. */
export function isLockClaim({ locksOnly, fileId, path }: Decoded<v1.IHandleRecord>): boolean {
  return locksOnly && fileId === "" && path.startsWith(lockPath(""));
}

export function viewOf(
  handle: Decoded<v1.IHandleRecord>,
  session: Decoded<v1.ISessionRecord> | undefined,
  lease: Decoded<v1.ILeaseRecord> | undefined,
  nowMs: number,
): Kept {
  const ofDomain = domainClientOf(session);
  const sid = sidOfPrincipal(session?.principal ?? "") ?? "";
  const person = userOf(handle, session);
  const program = ofDomain?.host ?? session?.clientName ?? "";
  const named = person !== "" && person !== "anonymous";
  const keptMs = handle.deadlineMs - nowMs;
  const away = session?.connected !== true;
  const file = `${handle.share}:/${handle.path}`;
  const who = named ? person : program || `session ${handle.sessionId}`;
  const protocol = protocolOf(session);
  const address = session?.clientAddress ?? "";
  const from = [
    named ? program.replace(WEBDAV_CLIENT, "") : "",
    // The name of a host ends with its address, unless it was too long.
    protocol === "gRPC" || program.includes(address) ? "" : address,
    away ? `disconnected${keptMs > 0 ? `, expires in ${Math.ceil(keptMs / 1000)} s` : ""}` : "",
  ]
    .filter((text) => text !== "")
    .join(", ");
  const view = {
    handle: hex(handle.id),
    session: String(handle.sessionId),
    file,
    who,
    sid,
    from,
    address,
    protocol,
    othersMay: shareModeText(handle.shareMode),
    lease: lease === undefined ? "" : leaseLevel(lease),
    locks: handle.locks.slice(0, LOCKS_SHOWN).map(lockText),
    lockCount: handle.locks.length,
    node: session?.owner ?? "",
    sinceMs: Math.max(0, nowMs - handle.openedMs),
  };
  return {
    view,
    openedMs: handle.openedMs,
    words: searchable(`${file} ${who} ${from} ${view.protocol} ${view.node}`),
  };
}

function shareModeText(mode: Decoded<v1.IShareMode> | null | undefined): string {
  return (["read", "write", "delete"] as const).filter((right) => mode?.[right]).join(", ") || "exclusive";
}

function leaseLevel({ state, oplock, breaking, nfsDelegation }: Decoded<v1.ILeaseRecord>): string {
  if (state === 0) return "";
  if (nfsDelegation) return `NFS delegation${breaking ? ", recalled" : ""}`;
  return `${leaseText(state)}${oplock ? " oplock" : ""}${breaking ? ", breaking" : ""}`;
}

/** The first and last byte, which may need all 64 bits. */
export function lockText(lock: ShownLock): string {
  const [first, bytes] = [BigInt(lock.offset), BigInt(lock.length)];
  const range =
    bytes === 0n ? `${first} (no bytes)` : `${first}–${isToEnd(lock) ? "end" : first + bytes - 1n}`;
  return `${range} ${lock.exclusive ? "exclusive" : "shared"}${isAdvisory(lock) ? ", advisory" : ""}`;
}
