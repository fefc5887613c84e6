import type { v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { readable, readBitmap, writeAttributes } from "../attributes.js";
import type { Compound, Operation } from "../compound.js";
import { PSEUDO_ROOT, type ShareFile } from "../filehandles.js";
import { atPath, entryOf } from "../files.js";
import { COOKIE_END, FIRST_COOKIE, type Listed, Listing } from "../listings.js";
import { NfsError } from "../wire/status.js";
import { describe } from "./attributes.js";

/** Cookies stay valid, so the verifier is zero. */
const COOKIE_VERIFIER = 0;
/** The end of the list, and the flag for the end of the directory. */
const TAIL_BYTES = 8;
/** To guess how many entries fit, so that few are read in vain. */
const ENTRY_BYTES = 40;
const ATTRIBUTE_BYTES = 10;
/** Leaves room below the file node's limit for names with equal cookies. */
const PAGE_MAX = limits.pageMax / 2;

/** A directory that can be listed. */
interface Source {
  readonly listing: Listing;
  /** By name; those that have gone are missing. */
  filesOf(page: readonly Listed[]): Promise<ReadonlyMap<string, ShareFile>>;
  end(): void;
}

export const readdir: Operation = async (compound, args, result) => {
  // Then the cookie verifier, and a hint at the size of the names.
  const [sent] = [args.u64(), args.u64(), args.u32()];
  const bytesMax = Math.min(args.u32(), limits.pieceBytesMax);
  const bits = readable(readBitmap(args));
  if ((sent > 0 && sent < FIRST_COOKIE) || sent >= COOKIE_END) throw new NfsError("BAD_COOKIE");
  let cookie = Number(sent);
  const { file } = compound;
  const source = file === PSEUDO_ROOT ? exportsOf(compound) : await entriesOf(compound, file, cookie === 0);
  const endMax = result.position + bytesMax - TAIL_BYTES;
  const first = result.u64(COOKIE_VERIFIER).position;
  const count = Math.min(PAGE_MAX, Math.ceil(bytesMax / (ENTRY_BYTES + ATTRIBUTE_BYTES * bits.length)));
  if (first > endMax) throw new NfsError("TOOSMALL");
  while (result.position === first) {
    const page = source.listing.after(cookie, count);
    if (page.length === 0) break;
    const files = await source.filesOf(page);
    // A response never ends between two names with one cookie: the next would skip the second.
    let lastEnd = first;
    for (const { cookie: next, name } of page) {
      if (next !== cookie) lastEnd = result.position;
      cookie = next;
      const entry = files.get(name);
      if (entry === undefined) continue;
      const described = await describe(compound, entry, bits);
      writeAttributes(result.bool(true).u64(cookie).string(name), bits, described);
      if (result.position <= endMax) continue;
      if (lastEnd === first) throw new NfsError("TOOSMALL");
      result.cut(lastEnd);
      return void result.bool(false).bool(false);
    }
  }
  const isEnd = source.listing.after(cookie, 1).length === 0;
  if (isEnd) source.end();
  result.bool(false).bool(isEnd);
};

function exportsOf({ exports, server }: Compound): Source {
  const usable = exports
    .listed()
    .filter(({ principal, share }) => server.node.rightOf(principal, share) !== "none");
  const files = new Map(usable.map((each) => [each.share, { export: each, fileId: "" }]));
  const listing = new Listing();
  for (const name of files.keys()) listing.add(name);
  return { listing, filesOf: async () => files, end() {} };
}

async function entriesOf(compound: Compound, directory: ShareFile, isStart: boolean): Promise<Source> {
  const { listings } = compound.server;
  const {
    export: { share, principal },
    fileId,
  } = directory;
  const key = [compound.client.clientId, principal, share, fileId].join("/");
  const list = async (asked: v1.IListRequest) => {
    const at = (path: string) =>
      compound.call(directory, { list: { ...asked, share, path }, expected: { fileId } });
    return (await atPath(compound, directory, at)).list ?? {};
  };
  return {
    listing: await listings.of(key, isStart, () => readNames(list)),
    async filesOf(listed) {
      const { entries } = await list({ names: listed.map(({ name }) => name) });
      return new Map(
        (entries ?? []).map((info) => [info.name ?? "", entryOf(compound, directory, info.name ?? "", info)]),
      );
    },
    end: () => listings.end(key),
  };
}

export async function readNames(list: (asked: v1.IListRequest) => Promise<v1.IListReply>): Promise<Listing> {
  const listing = new Listing();
  for (let page: v1.IListReply = { more: true, listing: 1 }; page.more; ) {
    page = await list({ namesOnly: true, after: page.after ?? "", listing: page.listing ?? 0 });
    for (const { name } of page.entries ?? []) listing.add(name ?? "");
    if (listing.size > limits.nfsListedNamesMax) throw new NfsError("FBIG");
  }
  return listing;
}
