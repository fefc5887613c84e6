import type { Prng } from "../../../src/testing/sim/prng.js";

/** Few, so that the requests of all protocols meet at the same files. */
const USUAL_PATHS = ["a", "b", "c", "A", "d", "d/a", "D/b", "d/e", "d/e/a", "caf\u00e9", "cafe\u0301", ""];
const ODD_NAMES = [
  ...[
    ".",
    "..",
    " ",
    "a.",
    "a ",
    "a:b",
    "a::$DATA",
    "*",
    '<>"',
    "a\\b",
    "%",
    "%2F",
    "\0",
    "\n",
    "\uf022",
    "\uf000",
  ],
  ...[
    "__proto__",
    "constructor",
    ".holdfast",
    ".HOLDFAST",
    ".holdfast-dav",
    "\u00df",
    "\u0130",
    "\ufffd",
    "\uffff",
  ],
  ...["\u{1f600}", "x".repeat(255), "x".repeat(256), "\u00e9".repeat(127), `e${"\u0301".repeat(126)}`],
];
/** No position between 1 MiB and 2^53: a copy of such a sparse file would fill the disk. */
const POSITIONS = [0n, 0n, 1n, 2n, 100n, 4_095n, 65_536n, 2n ** 20n, 2n ** 53n, 2n ** 63n, 2n ** 64n - 1n];
const NUMBERS = [
  ...POSITIONS,
  2n ** 31n,
  2n ** 32n,
  10n ** 15n,
  2n ** 53n - 1n,
  2n ** 63n - 1n,
  2n ** 64n - 2n,
];
const LOCK_NOTE = {
  token: `urn:uuid:${"0".repeat(36)}`,
  owner: "",
  exclusive: true,
  deep: true,
  seconds: 60,
};
const TEXTS = [
  ...[
    "",
    "null",
    "[]",
    "{",
    "<",
    "-1",
    "1e400",
    "NaN",
    "webdav ",
    "webdav-lock ",
    "webdav-lock null",
    "x".repeat(5_000),
  ],
  `webdav-lock ${JSON.stringify(LOCK_NOTE)}`,
  `webdav-lock ${JSON.stringify({ ...LOCK_NOTE, owner: "<a>", seconds: -1 })}`,
];

/** Values that fit their fields, and are mostly ordinary: a request has to come far before its odd part counts. */
export class Odd {
  constructor(readonly random: Prng) {}

  /** `usual`, but now and then `odd`. */
  mostly<T>(usual: T, odd: () => T): T {
    return this.random.chance(0.12) ? odd() : usual;
  }

  path(): string {
    const { random } = this;
    return this.mostly(random.pick(USUAL_PATHS), () => {
      const name = random.pick(ODD_NAMES);
      return random.pick([
        name,
        name,
        `d/${name}`,
        `${name}/a`,
        Array(random.pick([9, 300, 2_000]))
          .fill(Array.from(name)[0])
          .join("/"),
      ]);
    });
  }

  text(): string {
    return this.random.pick(this.random.chance(0.7) ? TEXTS : ODD_NAMES);
  }

  position(): bigint {
    return this.random.pick(POSITIONS);
  }

  number(): bigint {
    return this.random.pick(NUMBERS);
  }

  /** Of 32 bits. */
  word(): number {
    const { random } = this;
    return random.pick([0, 1, random.below(16), 2 ** random.below(32), 2 ** 32 - 1, random.next()]);
  }

  bytes(): Buffer {
    return Buffer.from(this.random.bytes(this.random.pick([0, 1, 15, 16, 17, 100, 5_000])));
  }

  /** One of a few, so that they meet again. */
  guid(): Buffer {
    return Buffer.alloc(16, this.random.below(6));
  }

  some<T>(most: number, make: () => T): T[] {
    return Array.from({ length: this.random.between(1, most) }, make);
  }
}

/** Sends odd requests in one protocol. It remembers handles and tokens, and goes on using them at the next node. */
export interface Fuzzer {
  moveTo(node: string): Promise<void>;
  /** Answers the status of the response, in words; one that begins with "FAULT" blames the server. */
  request(odd: Odd): Promise<string>;
}

/** The latest of something, for requests to refer to. */
export class Recent<T> {
  private items: T[] = [];

  add(item: T): void {
    if (this.items.push(item) > 6) this.items.shift();
  }

  drop(isGone: (item: T) => boolean): void {
    this.items = this.items.filter((each) => !isGone(each));
  }

  pick({ random }: Odd): T | undefined {
    return this.items.length === 0 ? undefined : random.pick(this.items);
  }
}
