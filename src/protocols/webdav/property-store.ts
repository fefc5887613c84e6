import type { FileNode } from "../../filenode/api.js";
import { limits } from "../../wire/limits.js";
import { DavError } from "./errors.js";
import { lockBlob, type LockNote, noteOf, parseNote } from "./locks.js";
import { isBelow, type Place } from "./places.js";

/** A property that clients made up, as they wrote it. */
export interface DeadProperty {
  readonly space: string;
  readonly name: string;
  readonly xml: string;
}

/** A lock whose client came too late: it gets it back while its file is as it was. */
export interface LapsedLock extends LockNote {
  readonly principal: string;
  readonly etag: string;
  readonly wallMs: number;
}

/** What is kept of a file or directory besides itself. */
export interface Kept {
  readonly properties: readonly DeadProperty[];
  readonly lapsed?: LapsedLock | undefined;
  /** On a share with ACLs: the file that the properties were set on, and its descriptor then, in Base64. */
  readonly setOn?: { readonly fileId: string; readonly descriptor: string } | undefined;
}

const NOTHING: Kept = { properties: [] };

/** Dead properties and lapsed locks, as JSON in the value that the file node keeps for a path. */
export class PropertyStore {
  constructor(private readonly node: Pick<FileNode, "propertiesOf">) {}

  async read({ share, path }: Place, directory: boolean): Promise<Kept> {
    const value = await this.node.propertiesOf(share)?.read(path, directory);
    if (!value) return NOTHING;
    try {
      return keptOf(JSON.parse(Buffer.from(value).toString("utf8")));
    } catch (error) {
      if (error instanceof SyntaxError) return NOTHING;
      throw error;
    }
  }

  /** Atomic, and durable when it resolves. */
  async write({ share, path }: Place, directory: boolean, kept: Kept): Promise<void> {
    const isEmpty = kept.properties.length === 0 && kept.lapsed === undefined;
    const value = isEmpty ? null : Buffer.from(JSON.stringify(kept));
    if (value !== null && value.length > limits.davPropertiesBytesMax)
      throw new DavError(
        507,
        `the properties of one file have at most ${limits.davPropertiesBytesMax} bytes`,
      );
    await this.node.propertiesOf(share)?.write(path, directory, value);
  }

  /** The entries of a directory that may have properties: none, for most directories. */
  async namesIn({ share, path }: Place): Promise<ReadonlySet<string>> {
    return (await this.node.propertiesOf(share)?.namesIn(path)) ?? new Set();
  }

  /** After a removal. */
  async forget({ share, path }: Place): Promise<void> {
    await this.node.propertiesOf(share)?.forget(path);
  }

  /** After a move within a share. */
  async move(from: Place, to: Place): Promise<void> {
    if (!isBelow(to, from)) await this.node.propertiesOf(from.share)?.move(from.path, to.path);
  }
}

type Fields<T> = Partial<Record<keyof T, unknown>> | null | undefined;

/** Any program that can write to the storage may have written it: what `write` would not have is left out. */
function keptOf(stored: unknown): Kept {
  const { properties, lapsed, setOn } = (stored as Fields<Kept>) ?? {};
  const { fileId, descriptor } = (setOn as Fields<NonNullable<Kept["setOn"]>>) ?? {};
  const valid = {
    properties: Array.isArray(properties) ? properties.filter(isProperty) : [],
    ...(typeof fileId === "string" && typeof descriptor === "string"
      ? { setOn: { fileId, descriptor } }
      : {}),
  };
  const { principal, etag, wallMs } = (lapsed as Fields<LapsedLock>) ?? {};
  const note = lapsed ? parseNote(Buffer.from(lockBlob(noteOf(lapsed as LockNote)))) : null;
  if (
    note === null ||
    typeof principal !== "string" ||
    typeof etag !== "string" ||
    typeof wallMs !== "number"
  )
    return valid;
  return { ...valid, lapsed: { ...note, principal, etag, wallMs } };
}

function isProperty(stored: unknown): stored is DeadProperty {
  const { space, name, xml } = (stored as Fields<DeadProperty>) ?? {};
  return [space, name, xml].every((field) => typeof field === "string");
}
