import { randomBytes, randomInt } from "node:crypto";
import type { Random } from "./api.js";

/** Asking for many bytes costs no more than asking for one id. */
const DRAWN_BYTES = 1024;
let drawn = Buffer.alloc(0);

/** Randomness of the operating system: ids that are made of it do not collide between nodes. */
export const realRandom: Random = {
  below: (bound) => (bound <= 1 ? 0 : randomInt(bound)),
  bytes: (length) => {
    if (drawn.length < length) drawn = randomBytes(Math.max(length, DRAWN_BYTES));
    // A copy: what is kept of it must not keep, or show, the rest.
    const bytes = Buffer.alloc(length);
    for (let i = 0; i < length; i++) bytes[i] = drawn[i] as number;
    drawn = drawn.subarray(length);
    return bytes;
  },
};
