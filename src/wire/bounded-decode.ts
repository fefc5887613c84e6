import protobuf from "../gen/protobufjs/minimal.js";
import { limits } from "./limits.js";

/** The smallest field takes two bytes. */
const UNCOUNTED_BYTES_MAX = 2 * limits.messageFieldsMax;

/** What to decode a client's message from: throws at too many fields. Each may become an object, and 4 MiB have room for two million. */
export function bounded(bytes: Uint8Array): Uint8Array | protobuf.Reader {
  if (bytes.length <= UNCOUNTED_BYTES_MAX) return bytes;
  const reader = protobuf.Reader.create(bytes);
  const tag = reader.tag.bind(reader);
  let fields = 0;
  reader.tag = () => {
    if (++fields > limits.messageFieldsMax)
      throw new RangeError(`more than ${limits.messageFieldsMax} fields`);
    return tag();
  };
  return reader;
}
