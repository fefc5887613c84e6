import { isBelow, parentOf } from "../../wire/paths.js";
import { PathIndex } from "./path-index.js";
import type { NameChangeRow } from "./records.js";
import { VariantIndex } from "./variant-index.js";

/** The latest name changes, so that an observation made before one of them is rejected. */
export class NameTable {
  readonly byNumber = new Map<number, NameChangeRow>();
  readonly variants = new VariantIndex<NameChangeRow>();
  readonly #paths = new PathIndex<NameChangeRow>();

  add(row: NameChangeRow): void {
    this.byNumber.set(row.r.number, row);
    this.#paths.add(row.r.share, row.r.path, row);
    this.variants.add(row.r.share, row.r.path, row);
  }

  remove(row: NameChangeRow): void {
    this.byNumber.delete(row.r.number);
    this.#paths.remove(row.r.share, row.r.path, row);
    this.variants.remove(row.r.share, row.r.path, row);
  }

  oldest(): NameChangeRow | undefined {
    for (const row of this.byNumber.values()) return row;
    return undefined;
  }

  /** True when one of them renamed `from` to `to`. */
  hasRename(share: string, from: string, to: string): boolean {
    return this.#paths.at(share, from).some(({ r }) => r.targetPath === to);
  }

  /** Revision of the latest change under a mark (steps/names.ts); zero when none is known. */
  latestMark(share: string, mark: string): number {
    return this.#paths.at(share, mark).reduce((latest, { r }) => Math.max(latest, r.revision), 0);
  }

  /** Revision of the latest change of a name below this directory; zero when none is known. */
  latestBelow(share: string, directory: string): number {
    return this.#paths.below(share, directory).reduce((latest, { r }) => Math.max(latest, r.revision), 0);
  }

  /** Revision of the latest change that touched what stands at this path; zero when none is known. */
  latestAt(share: string, path: string): number {
    let latest = this.latestMark(share, path);
    for (let up = path; up !== ""; ) {
      up = parentOf(up);
      for (const row of this.#paths.at(share, up)) {
        if (row.r.below && isBelow(path, row.r.path)) latest = Math.max(latest, row.r.revision);
      }
    }
    return latest;
  }
}
