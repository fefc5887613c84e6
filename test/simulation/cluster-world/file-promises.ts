import { ExactlyOnce } from "../../../src/testing/checkers/index.js";
import type { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { Violation } from "../../../src/testing/sim/index.js";
import { type Place, RECORD_BYTES, text } from "./cluster-client.js";

type NameState = "creating" | "there" | "removing" | "gone";

/** What clients were promised of their files: contents, names, and a log in which each record stands once. */
export class FilePromises {
  private readonly places = new Map<string, Place>();
  private readonly names = new Map<string, NameState>();
  private readonly appends = new ExactlyOnce();
  private readonly appendAt = new Map<string, number | null>();

  place(name: string): Place {
    let place = this.places.get(name);
    if (place === undefined) {
      place = { certain: "", possible: new Set() };
      this.places.set(name, place);
    }
    return place;
  }

  appended(value: string, offset: number | null): void {
    this.appendAt.set(value, offset);
    if (offset !== null) this.appends.acknowledge(value);
  }

  named(name: string, state: NameState): void {
    this.names.set(name, state);
  }

  /** What the clients were promised, compared with what lies in the share. */
  inspect(share: MemoryShare): void {
    const files = share.root.names ?? new Map<string, { readonly data: Uint8Array }>();
    for (const [name, state] of this.names) {
      if (state === "there" && !files.has(name)) {
        throw new Violation("acknowledged write lost", `file ${name} was created and is not there`);
      }
      if (state === "gone" && files.has(name)) {
        throw new Violation("acknowledged write lost", `file ${name} was removed and is there`);
      }
    }
    const data = files.get("log")?.data ?? new Uint8Array();
    for (let offset = 0; offset + RECORD_BYTES <= data.length; offset += RECORD_BYTES) {
      const value = text(data.subarray(offset, offset + RECORD_BYTES));
      if (!this.appendAt.has(value)) {
        throw new Violation("file contents", `the log holds "${value}" at ${offset}, which nobody appended`);
      }
      this.appends.executes(value, `offset ${offset}`);
      const told = this.appendAt.get(value);
      if (typeof told === "number" && told !== offset) {
        throw new Violation(
          "file contents",
          `append ${value} was answered with offset ${told} and stands at ${offset}`,
        );
      }
    }
    this.appends.finish();
  }
}
