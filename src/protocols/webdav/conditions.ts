import type { IncomingHttpHeaders } from "node:http";
import { DavError } from "./errors.js";
import type { Info } from "./files.js";

/** What stands at a URL, as far as conditional requests look at it. Null: nothing. */
export interface Current {
  readonly etag: string;
  readonly modifiedMs: number;
  /** Where the file is a copy, how the tag of the one that it was copied from ends; else null. */
  readonly copyOf: string | null;
}

/**
 * Names the content of a file: another one has another. A client may hold it for long and at other nodes, so nothing of this
 * process is in it.
 */
export function etagOf(info: Info): string {
  return `"${info.fileId}${contentOf(info)}`;
}

/** Size and time, as they stand in the tag. */
function contentOf(info: Info): string {
  const time = `${modifiedOf(info).toString(36)}.${(info.modifiedTicks ?? 0).toString(36)}`;
  return `-${(info.size ?? 0).toString(36)}-${time}"`;
}

export function currentOf(info: Info): Current {
  return { etag: etagOf(info), modifiedMs: modifiedOf(info), copyOf: isCopy(info) ? contentOf(info) : null };
}

/** Made after its content was written, which has its exact time: clients give whole milliseconds, the system parts of them. */
function isCopy(info: Info): boolean {
  return (info.modifiedTicks ?? 0) > 0 && (info.createdMs ?? 0) > modifiedOf(info);
}

export function modifiedOf(info: Info): number {
  return (info.modifiedMs ?? 0) - (info.beforeEpochMs ?? 0);
}

/** A time that a client writes as seconds since 1970, in milliseconds; NaN if it is no number, or not of the years 1 to 9999. */
export function msOfSeconds(text: string): number {
  const ms = /^\s*-?\d+(\.\d+)?\s*$/.test(text) ? Math.round(Number(text) * 1000) : Number.NaN;
  return ms >= FIRST_MS && ms <= LAST_MS ? ms : Number.NaN;
}

const FIRST_MS = Date.parse("0001-01-01T00:00:00Z");
const LAST_MS = Date.parse("9999-12-31T23:59:59Z");

/** Judges the conditions of a request that changes something (RFC 9110, 13.2.2); throws 412. */
export function checkConditions(headers: IncomingHttpHeaders, current: Current | null): void {
  if (!matchesPresent(headers, current) || matchesNone(headers, current))
    throw new DavError(412, "the resource does not match the request's precondition");
}

/** The same for a request that reads: 304 where the client has it already, null where it is to be sent. */
export function notModified(headers: IncomingHttpHeaders, current: Current): boolean {
  if (!matchesPresent(headers, current))
    throw new DavError(412, "the resource does not match the request's condition");
  if (headers["if-none-match"] !== undefined) return matchesNone(headers, current);
  const since = seconds(headers["if-modified-since"]);
  return since !== null && Math.floor(current.modifiedMs / 1000) <= since;
}

/** True if a range may be sent: the client has the rest of this very file. */
export function rangeStillFits(ifRange: string | string[] | undefined, current: Current): boolean {
  if (ifRange === undefined) return true;
  const text = String(ifRange);
  return text.includes('"') ? text === current.etag : seconds(text) === Math.floor(current.modifiedMs / 1000);
}

function matchesPresent(headers: IncomingHttpHeaders, current: Current | null): boolean {
  const match = headers["if-match"];
  if (match !== undefined)
    return current !== null && (hasTag(match, current.etag, false) || isCopyOf(match, current));
  const since = seconds(headers["if-unmodified-since"]);
  return since === null || (current !== null && Math.floor(current.modifiedMs / 1000) <= since);
}

/** What a client has fetched may go on as a copy after a takeover: that is no change of it. */
function isCopyOf(list: string, { copyOf }: Current): boolean {
  return copyOf !== null && list.split(",").some((tag) => tag.trim().endsWith(copyOf));
}

function matchesNone(headers: IncomingHttpHeaders, current: Current | null): boolean {
  const none = headers["if-none-match"];
  return none !== undefined && current !== null && hasTag(none, current.etag, true);
}

function hasTag(list: string, etag: string, weakly: boolean): boolean {
  if (list.trim() === "*") return true;
  for (const [, weak, tag] of list.matchAll(/(W\/)?("[^"]*")/g))
    if (tag === etag && (weakly || weak === undefined)) return true;
  return false;
}

function seconds(date: string | string[] | undefined): number | null {
  const ms = date === undefined ? Number.NaN : Date.parse(String(date));
  return Number.isNaN(ms) ? null : Math.floor(ms / 1000);
}
