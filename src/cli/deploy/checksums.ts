import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";

type Content = string | Buffer;

const digest = (content: Content) => createHash("sha256").update(content).digest("hex");

/** What a command wrote last, in the format of sha256sum. By it a later run tells its own files from edited ones. */
export class Checksums {
  readonly #digests = new Map<string, string>();

  constructor(readonly file: string) {
    let text = "";
    try {
      text = readFileSync(file, "utf8");
    } catch {
      // Then the origin of every file is unknown.
    }
    for (const [, sum = "", name = ""] of text.matchAll(/^(\w+) {2}(.+)$/gm)) this.#digests.set(name, sum);
  }

  get names(): string[] {
    return [...this.#digests.keys()];
  }

  originOf(name: string, content: Content): "written" | "edited" | "unknown" {
    const known = this.#digests.get(name);
    return known === undefined ? "unknown" : known === digest(content) ? "written" : "edited";
  }

  /** Adds these files, and stores all. */
  save(files: Iterable<readonly [name: string, content: Content]>): void {
    for (const [name, content] of files) this.#digests.set(name, digest(content));
    const lines = [...this.#digests].map(([name, sum]) => `${sum}  ${name}\n`);
    writeFileSync(this.file, lines.join(""), { mode: 0o600 });
  }
}
