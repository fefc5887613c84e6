import { isUtf8 } from "node:buffer";

/** Text from programs that write UTF-8 or, if they are older, Latin-1. Latin-1 with accents is hardly ever valid UTF-8. */
export function utf8OrLatin1(bytes: Buffer): string {
  return bytes.toString(isUtf8(bytes) ? "utf8" : "latin1");
}
