import { v1 } from "../../wire/index.js";
import { Kind, textKey } from "../keys.js";
import { Row } from "../row.js";
import { PathIndex } from "./path-index.js";

/** The greatest fencing token of a file. It goes by the path, which stays when a put or a takeover replaces the file by a copy. */
export class FileTokenRow extends Row {
  constructor(
    readonly share: string,
    readonly path: string,
    public token: number,
  ) {
    super();
  }

  diskKey(): Uint8Array {
    return textKey(Kind.fileToken, `${this.share}\0${this.path}`);
  }

  encode(): Uint8Array {
    const { share, path, token } = this;
    return v1.FileTokenRecord.encode({ share, path, token }).finish();
  }
}

export class FileTokenTable {
  readonly #paths = new PathIndex<FileTokenRow>();
  size = 0;

  add(row: FileTokenRow): void {
    this.#paths.add(row.share, row.path, row);
    this.size += 1;
  }

  remove(row: FileTokenRow): void {
    this.#paths.remove(row.share, row.path, row);
    this.size -= 1;
  }

  at(share: string, path: string): FileTokenRow | undefined {
    return this.#paths.at(share, path)[0];
  }

  /** Those of a file, or of all files below a directory, in the order of their paths. */
  within(share: string, path: string): FileTokenRow[] {
    const rows = [...this.#paths.at(share, path), ...this.#paths.below(share, path)];
    return rows.sort((a, b) => (a.path < b.path ? -1 : 1));
  }
}
