/** Generated exchanges: what a client sends, and how the handler responds. */
import fc from "fast-check";

export type Field = readonly [name: string, value: string];

export interface Exchange {
  readonly method: string;
  readonly path: string;
  readonly fields: readonly Field[];
  /** HTTP/1 only. */
  readonly connection: "keep-alive" | "close" | "1.0" | "half-close";
  readonly framing: "none" | "length" | "chunks";
  /** The sizes of the body's parts. */
  readonly parts: readonly number[];
  readonly trailers: readonly Field[];
  readonly expectsContinue: boolean;
  /** The client leaves in the middle of its body, or once the response has begun. */
  readonly leaves: "never" | "in-body" | "in-response";
  readonly reply: {
    readonly reads: "first" | "never" | "echo";
    readonly hints: readonly ("processing" | "early-hints")[];
    readonly status: number;
    readonly fields: readonly Field[];
    readonly style: "appendHeader" | "writeHead" | "flushHeaders";
    readonly removesEarlierField: boolean;
    readonly hasLength: boolean;
    readonly parts: readonly number[];
    readonly isText: boolean;
    readonly trailers: readonly Field[];
    readonly ending: "end" | "close" | "throw" | "destroy-first" | "destroy-later";
  };
}

const mostly = <T>(usual: T, ...others: T[]) =>
  fc.oneof(
    { weight: 3, arbitrary: fc.constant(usual) },
    { weight: 1, arbitrary: fc.constantFrom(...others) },
  );

const value = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.constantFrom(
      "1",
      "a=1",
      "b=2; c",
      "",
      "r\xe9sum\xe9.pdf",
      "\xc3\xa9",
      'attachment; filename="\xe9"',
    ),
  },
  { weight: 3, arbitrary: fc.stringMatching(/^[!-~\x80-\xff]{1,12}$/) },
  { weight: 1, arbitrary: fc.constant("x".repeat(9_000)) },
);
const fieldsOf = (names: string[], maxLength: number) =>
  fc.array(fc.tuple(fc.constantFrom("X-One", "x-one", "X-Two", ...names), value), { maxLength });
const parts = fc.array(fc.constantFrom(0, 1, 1, 1_024, 1_024, 20_000, 70_000, 700_000), { maxLength: 3 });

export const exchanges: fc.Arbitrary<Exchange> = fc
  .record({
    method: fc.constantFrom("GET", "POST", "POST", "PUT", "HEAD", "DELETE"),
    path: fc.constantFrom("/k", "/k/a%20b?x=%C3%A9&x", "/k//a/../b"),
    fields: fieldsOf(["Cookie", "Content-Disposition", "traceparent", "X-Forwarded-For"], 5),
    connection: mostly<Exchange["connection"]>("keep-alive", "close", "1.0", "half-close"),
    framing: fc.constantFrom("none", "length", "chunks"),
    parts,
    trailers: fieldsOf([], 3),
    expectsContinue: mostly(false, true),
    leaves: mostly<Exchange["leaves"]>("never", "never", "in-body", "in-response"),
    reply: fc.record({
      reads: fc.constantFrom("first", "first", "never", "echo"),
      hints: fc.array(fc.constantFrom("processing", "early-hints"), { maxLength: 2 }),
      status: mostly(200, 201, 204, 304, 404, 421, 503),
      fields: fieldsOf(["Set-Cookie", "Set-Cookie", "Content-Disposition", "X-Earlier"], 5),
      style: fc.constantFrom("appendHeader", "writeHead", "flushHeaders"),
      removesEarlierField: mostly(false, true),
      hasLength: fc.boolean(),
      parts,
      isText: fc.boolean(),
      trailers: fieldsOf([], 3),
      ending: mostly<Exchange["reply"]["ending"]>("end", "close", "throw", "destroy-first", "destroy-later"),
    }),
  })
  .map(withoutRaces);

/** Leaves out what would end in more than one way at a single server, such as a connection that closes with bytes unread. */
function withoutRaces(given: Exchange): Exchange {
  const isHalfClosed = given.connection === "half-close";
  const isOld = given.connection === "1.0";
  const framing = isHalfClosed ? "none" : isOld && given.framing === "chunks" ? "length" : given.framing;
  const body = framing === "none" ? [] : given.parts;
  const hasBytes = body.some((size) => size > 0);
  const hasNoContent = given.method === "HEAD" || [204, 304].includes(given.reply.status);
  const isLate = given.reply.ending === "destroy-later";
  const ending = isHalfClosed || (isLate && hasNoContent) ? "end" : given.reply.ending;
  const canLeave = given.leaves === "in-body" ? hasBytes : !hasNoContent && ending === "end" && !isHalfClosed;
  const leaves = canLeave ? given.leaves : "never";
  const isCalm = ending === "end" && leaves === "never" && given.connection === "keep-alive" && !hasNoContent;
  const reads = isHalfClosed ? "never" : isCalm ? given.reply.reads : "first";
  const expectsContinue = given.expectsContinue && hasBytes && !isOld;
  const isOpenEnded = reads === "echo" || leaves === "in-response" || ending === "destroy-later";
  const replyParts = isHalfClosed ? given.reply.parts.map((size) => size % 1_000) : given.reply.parts;
  const reply = {
    ...given.reply,
    hints: ending === "destroy-first" ? [] : given.reply.hints,
    reads,
    ending,
    parts: replyParts,
    hasLength: given.reply.hasLength && !isOpenEnded,
  } as const;
  return { ...given, framing, parts: body, expectsContinue, leaves, reply };
}

/** Bytes of all values, which differ from one place to the next. */
export function bytesOf(size: number): Buffer {
  return Buffer.alloc(size, Buffer.from(Array.from({ length: 251 }, (_, i) => (i * 7 + size) % 256)));
}
