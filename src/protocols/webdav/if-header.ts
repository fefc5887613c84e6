import { DavError } from "./errors.js";

/** One condition of a list: a lock's token, or an entity tag with its quotes. */
export interface Condition {
  readonly not: boolean;
  readonly token?: string;
  readonly etag?: string;
}

/** Conditions that have to hold together; `url`: what they are about, the request's own URL when absent. */
export interface ConditionList {
  readonly url?: string;
  readonly conditions: readonly Condition[];
}

// Not \s within a URL: that matches 0xA0, a byte of many letters in raw UTF-8.
const PART = /\s*(?:<([^<> \t]*)>|(\()|(\))|\[((?:W\/)?"[^"]*")\]|(Not)(?=[\s<[]))\s*/iy;

/** Reads an `If` header (RFC 4918, 10.4.2); throws 400. */
export function parseIf(header: string): ConditionList[] {
  const lists: ConditionList[] = [];
  let url: string | undefined;
  let tagUsed = true;
  let list: Condition[] | null = null;
  let not = false;
  PART.lastIndex = 0;
  while (PART.lastIndex < header.length) {
    const match = PART.exec(header);
    if (match === null) return reject(header);
    const [, angle, opens, closes, etag, isNot] = match;
    if (list === null) {
      if (angle !== undefined && tagUsed && (lists.length === 0 || url !== undefined)) {
        url = angle;
        tagUsed = false;
      } else if (opens !== undefined) list = [];
      else return reject(header);
    } else if (isNot !== undefined && !not) not = true;
    else if (angle !== undefined || etag !== undefined) {
      list.push({ not, ...(angle === undefined ? { etag: etag ?? "" } : { token: angle }) });
      not = false;
    } else if (closes !== undefined && list.length > 0 && !not) {
      lists.push({ ...(url === undefined ? {} : { url }), conditions: list });
      tagUsed = true;
      list = null;
    } else return reject(header);
  }
  if (list !== null || !tagUsed || lists.length === 0) return reject(header);
  return lists;
}

function reject(header: string): never {
  throw new DavError(400, `If: ${header.slice(0, 200)} does not conform to RFC 4918`);
}

/** All tokens in the header: each counts as handed in, wherever it stands. */
export function tokensIn(lists: readonly ConditionList[]): Set<string> {
  return new Set(lists.flatMap(({ conditions }) => conditions.flatMap(({ token }) => token ?? [])));
}

/** Of a resource: its entity tag, null where nothing stands, and the tokens of the locks that cover it. */
export interface ResourceState {
  readonly etag: string | null;
  readonly tokens: ReadonlySet<string>;
}

/** True when all conditions of one of the lists hold. */
export async function ifHolds(
  lists: readonly ConditionList[],
  stateOf: (url: string | undefined) => Promise<ResourceState>,
): Promise<boolean> {
  for (const { url, conditions } of lists) {
    const state = await stateOf(url);
    const holds = ({ not, token, etag }: Condition) =>
      (token === undefined ? etag === state.etag && !etag?.startsWith("W/") : state.tokens.has(token)) !==
      not;
    if (conditions.every(holds)) return true;
  }
  return false;
}
