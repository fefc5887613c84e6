/** A value of DER: its tag and its content. The little of it that logon tokens need. */
export interface Der {
  readonly tag: number;
  readonly content: Buffer;
  /** What stands behind it. */
  readonly rest: Buffer;
}

/** The first value; null where none stands whole. */
export function readDer(from: Buffer): Der | null {
  const [tag, first] = from;
  if (tag === undefined || first === undefined) return null;
  const lengthBytes = first & 0x80 ? first & 0x7f : 0;
  if (lengthBytes > 3 || from.length < 2 + lengthBytes) return null;
  const length = lengthBytes === 0 ? first : from.readUIntBE(2, lengthBytes);
  const begin = 2 + lengthBytes;
  if (first === 0x80 || begin + length > from.length) return null;
  return { tag, content: from.subarray(begin, begin + length), rest: from.subarray(begin + length) };
}

/** The content of the value with this tag among those of a sequence. */
export function findDer(sequence: Buffer, tag: number): Buffer | null {
  for (let rest = sequence; ; ) {
    const value = readDer(rest);
    if (value === null) return null;
    if (value.tag === tag) return value.content;
    rest = value.rest;
  }
}

/** Goes down through values that stand in each other. */
export function downDer(from: Buffer | null, ...tags: number[]): Buffer | null {
  return tags.reduce<Buffer | null>((inner, tag) => (inner === null ? null : findDer(inner, tag)), from);
}

export function der(tag: number, ...contents: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(contents);
  const { length } = content;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), content]);
}
