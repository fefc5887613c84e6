import assert from "node:assert/strict";
import { posix } from "node:path";
import fc from "fast-check";
import { Http1Head } from "../../../src/client/keys/routing/relay/response-head.js";
import { ID_BYTES_MAX, type KeySource, keySourceOf, Rejection } from "../../../src/cli/run/key-source.js";
import { ReleaseCall } from "../../../src/cli/run/release-call.js";
import { repeats, seedOr } from "../../soak.js";

const RUNS = { seed: seedOr(1), numRuns: repeats(3_000, 300_000) };
const REJECTED = Symbol("rejected");

function idIn(source: string, url: string, ...rawHeaders: string[]): string | undefined | typeof REJECTED {
  try {
    return (keySourceOf(source) as KeySource).idOf({ url, rawHeaders });
  } catch (error) {
    assert.ok(error instanceof Rejection, String(error));
    return REJECTED;
  }
}

const madeUp = (source: string, status: number, header: string) =>
  keySourceOf(source)?.madeUpIn(new Http1Head(status, `HTTP/1.1 ${status} X\r\n${header}\r\n\r\n`), {
    url: "/rooms/",
    rawHeaders: [],
  });

const split = (path: string) => path.split("/").filter(Boolean);
const bare = (target: string) => target.replace(/^http:\/\/[^/?#]*/, "").replace(/\?.*/s, "");

/** The segments that routers of different kinds see. Each may throw, as its server would respond with 400. */
const ROUTERS: Record<string, (target: string) => string[]> = {
  Express: (target) => split(bare(target).replace(/#.*/, "")).map(decodeURIComponent),
  "new URL": (target) => split(new URL(target, "http://app").pathname).map(decodeURIComponent),
  WSGI: (target) => split(decodeURIComponent(bare(target))),
  "WSGI with normpath": (target) => split(posix.normalize(decodeURIComponent(bare(target)))),
  "Go's ServeMux": (target) => split(posix.normalize(bare(target))).map(decodeURIComponent),
  Tomcat: (target) => split(posix.normalize(decodeURIComponent(bare(target).replace(/;[^/]*/g, "")))),
  IIS: (target) => split(posix.normalize(decodeURIComponent(bare(target)).replaceAll("\\", "/"))),
};

function readingsByRouters(target: string): [router: string, path: string[]][] {
  return Object.entries(ROUTERS).flatMap(([router, read]): [string, string[]][] => {
    try {
      return [[router, read(target)]];
    } catch {
      return [];
    }
  });
}

const SEGMENTS = [
  "rooms",
  "rooms",
  "Rooms",
  "r%6Foms",
  "rooms;v=1",
  "a",
  "a",
  "%61",
  "b",
  "a;b",
  "a%3Bb",
  "%",
  "é",
];
const DOTS = ["", ".", "..", "%2e", ".%2E", "..;x", "a#b"];
const SEPARATORS = ["/", "/", "/", "/", "//", "%2F", "\\", "%5c"];
const targets = fc
  .tuple(
    fc.constantFrom("/", "/", "/rooms/", "http://app/"),
    fc.array(fc.tuple(fc.constantFrom(...SEGMENTS, ...DOTS), fc.constantFrom(...SEPARATORS)), {
      maxLength: 4,
    }),
    fc.constantFrom(...SEGMENTS, ...DOTS),
    fc.constantFrom("", "", "?x=/../b"),
  )
  .map(([start, middle, last, query]) => start + middle.flat().join("") + last + query);
/** As Node's parser gives it. */
const onWire = (target: string) => Buffer.from(target).toString("latin1");

describe("the key of a request of holdfast run", () => {
  it("is the one that any router reads in the path, or the request is rejected", () => {
    let found = 0;
    fc.assert(
      fc.property(targets, (target) => {
        const id = idIn("path:/rooms/{id}", onWire(target));
        if (id === REJECTED) return;
        if (id !== undefined) found++;
        for (const [router, [first, second]] of readingsByRouters(target))
          if (first?.toLowerCase() === "rooms" && second !== undefined && !/^\.\.?$/.test(second))
            assert.equal(id, second, router);
      }),
      RUNS,
    );
    assert.ok(found > RUNS.numRuns / 20, `only ${found} targets had a key`);
  });

  it("is the same for all spellings of an id", () => {
    const ids = fc.stringMatching(/^[\w é€:@+-][\w é€:@+.-]{0,12}$/);
    fc.assert(
      fc.property(ids, fc.infiniteStream(fc.boolean()), (id, coins) => {
        const escape = (byte: number) => `%${byte.toString(16)}`;
        const spelled = [...Buffer.from(id)]
          .map((byte) =>
            coins.next().value || " +".includes(String.fromCharCode(byte))
              ? escape(byte)
              : String.fromCharCode(byte),
          )
          .join("");
        for (const url of [
          `/rooms/${spelled}`,
          `/ROOMS//${spelled}/x?y`,
          `http://a/x/../rooms/./${spelled}/`,
        ])
          assert.equal(idIn("path:/rooms/{id}", url), id);
        assert.equal(idIn("query:room", `/?a=b&r%6Fom=${spelled}`), id);
        assert.equal(idIn("cookie:sid", "/", "cookie", "a=b", "Cookie", `xsid=1; sid="${spelled}"`), id);
      }),
      { ...RUNS, numRuns: RUNS.numRuns / 10 },
    );
  });

  it("is rejected where apps would disagree, and beyond its limit", () => {
    for (const [source, url, ...headers] of [
      ["path:/rooms/{id}", "/rooms/a/../b"],
      ["path:/rooms/{id}", "/rooms/a%2Fb"],
      ["path:/rooms/{id}", "/rooms/%ff"],
      ["path:/rooms/{id}", "/rooms/a%0Ab"],
      ["path:/rooms/{id}", `/rooms/${"x".repeat(ID_BYTES_MAX + 1)}`],
      ["query:room", "/?room=a&room=b"],
      ["query:room", "/?room=a&x=1;room=b"],
      ["query:room", "/?room=&room=b"],
      ["header:x-room", "/", "X-Room", "a", "x_room", "a"],
      ["header:x-room", "/", "X-Room", "/a"],
      ["cookie:sid", "/", "Cookie", "sid=a; sid=b"],
    ] as [string, string, ...string[]][])
      assert.equal(idIn(source, url, ...headers), REJECTED, `${url} ${headers.join(" ")}`);
    assert.equal(idIn("query:r", `/?r=${"x".repeat(ID_BYTES_MAX)}`), "x".repeat(ID_BYTES_MAX));
    assert.equal(idIn("path:/rooms/{id}", "/rooms/"), undefined);
  });

  it("is found in a response that makes it up", () => {
    assert.equal(madeUp("path:/rooms/{id}", 201, "Location: https://example.com/rooms/a%20b"), "a b");
    assert.equal(madeUp("path:/rooms/{id}", 201, "location: 7"), "7");
    assert.equal(madeUp("path:/rooms/{id}", 302, "Location: /rooms/a"), undefined);
    assert.equal(madeUp("query:room", 201, "Location: /join?room=a"), "a");
    assert.equal(madeUp("header:Mcp-Session-Id", 200, "mcp-session-id: s"), "s");
    assert.equal(madeUp("cookie:sid", 200, "Set-Cookie: a=b\r\nSet-Cookie: sid=s; HttpOnly"), "s");
    for (const removal of ["Max-Age=0", "expires=Thu, 01 Jan 1970 00:00:01 GMT"])
      assert.equal(madeUp("cookie:sid", 200, `Set-Cookie: sid=deleted; ${removal}`), undefined);
  });
});

describe("the release call of holdfast run", () => {
  const isMade = (text: string, isResource: boolean, method: string, url: string, ...rawHeaders: string[]) =>
    ReleaseCall.of(text)?.isMadeBy({ method, url, rawHeaders }, isResource);

  it("is recognised wherever a router would see it", () => {
    fc.assert(
      fc.property(targets, (target) => {
        const isSeen = readingsByRouters(target).some(
          ([, path]) => path.length === 2 && path[0]?.toLowerCase() === "rooms",
        );
        assert.ok(!isSeen || isMade("POST /rooms/{id}", false, "GET", onWire(target)));
      }),
      RUNS,
    );
  });

  it("leaves the other methods of a key's own resource to clients", () => {
    const call = "DELETE /rooms/{id}";
    assert.equal(isMade(call, true, "POST", "/rooms/a"), false);
    assert.equal(isMade(call, true, "DELETE", "/rooms/a/messages/1"), false);
    assert.equal(isMade(call, true, "DELETE", "/rooms/a/"), true);
    assert.equal(isMade(call, true, "POST", "/rooms/a?_method=DELETE"), true);
    assert.equal(isMade(call, true, "POST", "/rooms/a", "X-HTTP-Method-Override", "DELETE"), true);
  });
});
