import { SmbError } from "./wire/errors.js";
import {
  STATUS_INVALID_PARAMETER,
  STATUS_OBJECT_NAME_INVALID,
  STATUS_OBJECT_PATH_SYNTAX_BAD,
} from "./wire/status.js";

/**
 * Characters that a name on the storage may have and a name in SMB may not (MS-FSCC 2.1.5.2) go over the wire as the private-use
 * characters that macOS and Linux send for them: U+F001 to U+F01F for the control characters, then these in this order.
 */
const RESERVED = '"*:<>?\\|';
const PRIVATE_USE = 0xf000;
const FIRST_RESERVED = PRIVATE_USE + 0x20;
/** Windows drops a space or period at the end of a name. */
const TRAILING = new Map([
  [" ", "\uf028"],
  [".", "\uf029"],
]);
/** Says that the private-use character behind it stands for itself. */
const ESCAPE = "\uf000";

// oxlint-disable no-control-regex
const ILLEGAL = /[\0-\x1f"*:<>?|]/;
const TO_ENCODE = /[\x01-\x1f"*:<>?\\|\uf000-\uf029]|[ .]$/g;
const NEEDS_SUBSTITUTE = /[\x01-\x1f"*:<>?\\|]|[ .]$/;
// oxlint-enable no-control-regex
const TO_DECODE = /\uf000[\uf000-\uf029]|[\uf001-\uf027]|[\uf028\uf029]$/g;

/** The wire form of a name on the storage. No two names have the same one, and `decodeName` is its inverse. */
export function encodeName(name: string): string {
  return name.replace(TO_ENCODE, (character) => {
    const code = character.charCodeAt(0);
    if (code >= PRIVATE_USE) return ESCAPE + character;
    if (code < 0x20) return String.fromCharCode(PRIVATE_USE + code);
    return TRAILING.get(character) ?? String.fromCharCode(FIRST_RESERVED + RESERVED.indexOf(character));
  });
}

export function decodeName(wireName: string): string {
  if (wireName.search(TO_DECODE) < 0) return wireName;
  const name = wireName.replace(TO_DECODE, (found) => {
    if (found.length > 1) return found.slice(1);
    const code = found.charCodeAt(0);
    if (code < FIRST_RESERVED) return String.fromCharCode(code - PRIVATE_USE);
    return `${RESERVED} .`.charAt(code - FIRST_RESERVED);
  });
  return name === "." || name === ".." ? wireName : name;
}

/**
 * What a client is told that a name is. One that has the private-use characters itself, as other servers store the names of macOS
 * and Linux, is sent as it is: `resolvePath` finds it unless the name that it decodes to exists too.
 */
export function wireName(name: string): string {
  return NEEDS_SUBSTITUTE.test(name) ? encodeName(name) : name;
}

/** The same for a path. */
export function wirePath(path: string): string {
  return path.split("/").map(wireName).join("\\");
}

/** Every file has one stream without a name, and may be called by it. */
const DEFAULT_STREAM = /::\$DATA$/i;

/**
 * The components of a path that a client has sent, not decoded yet. As at Samba, "/" separates too, separators may be doubled, and
 * "." and ".." are resolved. Throws for names that SMB does not have, and for named streams, which are not stored.
 */
export function componentsOf(name: string): string[] {
  const file = name.replace(DEFAULT_STREAM, "");
  // MS-SMB2 3.3.5.9.
  if (file.startsWith("\\")) throw new SmbError(STATUS_INVALID_PARAMETER);
  if (ILLEGAL.test(file)) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  const components: string[] = [];
  for (const component of file.split(/[\\/]/)) {
    if (component === ".." && components.pop() === undefined)
      throw new SmbError(STATUS_OBJECT_PATH_SYNTAX_BAD);
    if (component !== "" && component !== "." && component !== "..") components.push(component);
  }
  return components;
}
