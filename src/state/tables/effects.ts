import { v1 } from "../../wire/index.js";
import { parentOf } from "../../wire/paths.js";
import type { Id } from "../ids.js";
import { idOf } from "../ids.js";
import { addTo, listOf, removeFrom, SetIndex } from "./row-index.js";
import { PathIndex } from "./path-index.js";
import type { EffectRow } from "./records.js";
import { fileKey } from "./trait-indexes.js";
import { VariantIndex } from "./variant-index.js";

/** Announced effects without an outcome, findable by path (source and target), file, owner, session and handle. */
export class EffectTable {
  readonly byId = new Map<number, EffectRow>();
  /** By the name that it may add. */
  readonly variants = new VariantIndex<EffectRow>();
  readonly #paths = new PathIndex<EffectRow>();
  readonly #files = new Map<string, EffectRow | EffectRow[]>();
  readonly #owners = new SetIndex<string, EffectRow>();
  readonly #sessions = new SetIndex<number, EffectRow>();
  readonly #keys = new SetIndex<string, EffectRow>();
  readonly #handles = new Map<Id, EffectRow | EffectRow[]>();

  add(row: EffectRow): void {
    const r = row.r;
    this.byId.set(r.id, row);
    if (r.path !== "" || r.share !== "") this.#paths.add(r.share, r.path, row);
    if (r.targetPath !== "") this.#paths.add(r.share, r.targetPath, row);
    this.variants.add(r.share, r.targetPath || r.path, row);
    if (r.fileId !== "") addTo(this.#files, fileKey(r.share, r.fileId), row);
    this.#owners.add(r.owner, row);
    if (r.sessionId !== 0) this.#sessions.add(r.sessionId, row);
    if (r.handleId.length > 0) addTo(this.#handles, idOf(r.handleId), row);
    if (r.key !== "") this.#keys.add(r.key, row);
  }

  remove(row: EffectRow): void {
    const r = row.r;
    this.byId.delete(r.id);
    if (r.path !== "" || r.share !== "") this.#paths.remove(r.share, r.path, row);
    if (r.targetPath !== "") this.#paths.remove(r.share, r.targetPath, row);
    this.variants.remove(r.share, r.targetPath || r.path, row);
    if (r.fileId !== "") removeFrom(this.#files, fileKey(r.share, r.fileId), row);
    this.#owners.remove(r.owner, row);
    if (r.sessionId !== 0) this.#sessions.remove(r.sessionId, row);
    if (r.handleId.length > 0) removeFrom(this.#handles, idOf(r.handleId), row);
    if (r.key !== "") this.#keys.remove(r.key, row);
  }

  setOwner(row: EffectRow, node: string, incarnation: number): void {
    this.#owners.remove(row.r.owner, row);
    row.r.owner = node;
    row.r.ownerIncarnation = incarnation;
    this.#owners.add(node, row);
  }

  ofOwner(node: string): EffectRow[] {
    return sorted(this.#owners.get(node));
  }

  ofSession(id: number): EffectRow[] {
    return sorted(this.#sessions.get(id));
  }

  sessionHasAny(id: number): boolean {
    return this.#sessions.get(id).size > 0;
  }

  ofHandle(id: Id): readonly EffectRow[] {
    return listOf(this.#handles.get(id));
  }

  /** Effects of a file server under a resume key. */
  ofKey(key: string): EffectRow[] {
    return sorted(this.#keys.get(key));
  }

  ofFile(share: string, fileId: string): readonly EffectRow[] {
    return listOf(this.#files.get(fileKey(share, fileId)));
  }

  /** Effects at the path itself or at one of the directories above it. */
  atOrAbove(share: string, path: string): EffectRow[] {
    const rows = [...this.#paths.at(share, path)];
    for (let up = path; up !== ""; ) {
      up = parentOf(up);
      rows.push(...this.#paths.at(share, up).filter((row) => isAbove(row, up)));
    }
    return rows;
  }

  below(share: string, path: string): EffectRow[] {
    return this.#paths.below(share, path);
  }
}

/** The root itself is made and moved by nobody; it may only be held. */
function isAbove({ r }: EffectRow, path: string): boolean {
  return path === "" ? r.kind === v1.EffectKind.EFFECT_HOLD : r.directory;
}

function sorted(set: ReadonlySet<EffectRow>): EffectRow[] {
  return set.size === 0 ? [] : [...set].sort((a, b) => a.r.id - b.r.id);
}
