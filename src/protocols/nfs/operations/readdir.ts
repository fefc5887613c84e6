import type { v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { changeOf, readable, readBitmap, writeAttributes } from "../attributes.js";
import type { Compound, Operation } from "../compound.js";
import { PSEUDO_ROOT, type ShareFile } from "../filehandles.js";
import { afterwards, atPath, entryOf, infoOf } from "../files.js";
import { COOKIE_END, type Directory, FIRST_COOKIE, type Listed, Listing } from "../listings.js";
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
/** The names of one page are hashed in one turn of the event loop. */
const NAMES_PAGE = 2_000;
const NAMES_PER_STEP = 25;
const ENTRIES_PER_STEP = 10;

/** A directory that can be listed. */
interface Source {
  readonly listing: Listing;
  /** By name; those that have gone are missing. */
  filesOf(page: readonly Listed[]): Promise<ReadonlyMap<string, ShareFile>>;
  forget(): void;
}

export const readdir: Operation = async (compound, args, result) => {
  // Then the cookie verifier, and a hint at the size of the names.
  const [sent] = [args.u64(), args.u64(), args.u32()];
  const [wanted, bits] = [Math.min(args.u32(), limits.pieceBytesMax), readable(readBitmap(args))];
  if ((sent > 0 && sent < FIRST_COOKIE) || sent >= COOKIE_END) throw new NfsError("BAD_COOKIE");
  let cookie = Number(sent);
  const { file } = compound;
  const source = file === PSEUDO_ROOT ? exportsOf(compound) : await entriesOf(compound, file, cookie === 0);
  const bytesMax = compound.roomFor(result, wanted);
  await compound.reserve(bytesMax);
  const endMax = result.position + bytesMax - TAIL_BYTES;
  const first = result.u64(COOKIE_VERIFIER).position;
  const count = Math.min(PAGE_MAX, Math.ceil(bytesMax / (ENTRY_BYTES + ATTRIBUTE_BYTES * bits.length)));
  if (first > endMax) throw new NfsError("TOOSMALL");
  while (result.position === first) {
    const page = source.listing.after(cookie, count);
    if (page.length === 0) break;
    const files = await source.filesOf(page);
    await compound.step(page.length / ENTRIES_PER_STEP);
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
  if (isEnd && sent === 0n) source.forget();
  result.bool(false).bool(isEnd);
};

function exportsOf({ exports, server }: Compound): Source {
  const usable = exports
    .listed()
    .filter(({ principal, share }) => server.node.rightOf(principal, share) !== "none");
  const files = new Map(usable.map((each) => [each.share, { export: each, fileId: "" }]));
  const listing = new Listing();
  for (const name of files.keys()) listing.add(name);
  return { listing, filesOf: async () => files, forget() {} };
}

async function entriesOf(compound: Compound, directory: ShareFile, isStart: boolean): Promise<Source> {
  const { listings } = compound.server;
  const {
    export: { share, principal },
    fileId,
  } = directory;
  const list = async (asked: v1.IListRequest) => {
    const at = (path: string) =>
      compound.call(directory, { list: { ...asked, share, path }, expected: { fileId } });
    return (await atPath(compound, directory, at)).list ?? {};
  };
  // All users of the export share a listing, so each page is authorized first. No entry has this name.
  if (directory.export.authSys) await list({ names: ["."] });
  const listed: Directory = {
    account: `${principal}/${share}`,
    fileId,
    change: changeOf((await afterwards(infoOf(compound, directory))) ?? {}),
    read: () => readNames(list, (steps) => compound.step(steps)),
  };
  return {
    listing: await listings.of(listed, isStart),
    async filesOf(page) {
      const { entries } = await list({ names: page.map(({ name }) => name) });
      return new Map(
        (entries ?? []).map((info) => [info.name ?? "", entryOf(compound, directory, info.name ?? "", info)]),
      );
    },
    forget: () => listings.forget(listed),
  };
}

async function readNames(
  list: (asked: v1.IListRequest) => Promise<v1.IListReply>,
  step: Compound["step"],
): Promise<Listing> {
  const listing = new Listing();
  for (let page: v1.IListReply = { more: true, listing: 1 }; page.more; ) {
    page = await list({
      namesOnly: true,
      limit: NAMES_PAGE,
      entriesMax: limits.nfsListedNamesMax,
      after: page.after ?? "",
      listing: page.listing ?? 0,
    });
    await step((page.entries?.length ?? 0) / NAMES_PER_STEP);
    for (const { name } of page.entries ?? []) listing.add(name ?? "");
  }
  return listing;
}
