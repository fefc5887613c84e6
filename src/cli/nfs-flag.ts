import type { NfsExports } from "../node/schema/nfs.js";
import { usageError } from "./usage-error.js";

/** The exports of `--nfs NETWORK=ACCOUNT`, in their order. An empty word is none. The share's schema checks the rest. */
export function exportsFrom(words: readonly string[]): NfsExports {
  return words
    .filter((word) => word !== "")
    .map((word) => {
      const [, from, as] = /^([^=]+)=(.+)$/s.exec(word) ?? [];
      if (from !== undefined && as !== undefined) return { from, as };
      throw usageError(
        `--nfs ${word} is not NETWORK=ACCOUNT`,
        "write for example --nfs 192.0.2.0/24=user:anna",
      );
    });
}
