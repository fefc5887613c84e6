/** As much of DER (X.690) as it takes to write a certificate, and to copy fields from one that OpenSSL has parsed already. */

export const Tag = {
  BOOLEAN: 0x01,
  INTEGER: 0x02,
  BIT_STRING: 0x03,
  OCTET_STRING: 0x04,
  NULL: 0x05,
  OID: 0x06,
  UTF8_STRING: 0x0c,
  UTC_TIME: 0x17,
  GENERALIZED_TIME: 0x18,
  SEQUENCE: 0x30,
  SET: 0x31,
  /** Add the number in brackets. */
  IMPLICIT: 0x80,
  EXPLICIT: 0xa0,
} as const;

export function element(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const long: number[] = [];
  for (let rest = content.length; rest > 0; rest >>>= 8) long.unshift(rest & 0xff);
  const length = content.length < 0x80 ? [content.length] : [0x80 | long.length, ...long];
  return Buffer.concat([Buffer.of(tag, ...length), content]);
}

export const sequence = (...parts: readonly Uint8Array[]): Buffer => element(Tag.SEQUENCE, ...parts);

export function oid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split(".").map(Number);
  const arcs = [first * 40 + second, ...rest].map((arc) => {
    const bytes = [arc & 0x7f];
    for (let high = arc >>> 7; high > 0; high >>>= 7) bytes.unshift(0x80 | (high & 0x7f));
    return Buffer.from(bytes);
  });
  return element(Tag.OID, ...arcs);
}

/** RFC 5280, 4.1.2.5. */
export function time(date: Date): Buffer {
  const digits = `${date.toISOString().slice(0, 19).replaceAll(/\D/g, "")}Z`;
  return date.getUTCFullYear() < 2050
    ? element(Tag.UTC_TIME, Buffer.from(digits.slice(2)))
    : element(Tag.GENERALIZED_TIME, Buffer.from(digits));
}

/** Where the content of the first element begins and ends. */
function bounds(der: Buffer): [start: number, end: number] {
  const first = der.readUInt8(1);
  if (first < 0x80) return [2, 2 + first];
  const start = 2 + (first & 0x7f);
  return [start, start + der.readUIntBE(2, first & 0x7f)];
}

export const contentOf = (der: Buffer): Buffer => der.subarray(...bounds(der));

/** The elements inside a constructed one, each with its tag and length. */
export function childrenOf(der: Buffer | undefined): Buffer[] {
  const children: Buffer[] = [];
  for (let rest = der ? contentOf(der) : Buffer.alloc(0); rest.length > 0; ) {
    const [, end] = bounds(rest);
    children.push(rest.subarray(0, end));
    rest = rest.subarray(end);
  }
  return children;
}
