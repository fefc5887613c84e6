/** Whatever a program passes as content is in the file, or is rejected and leaves the file alone. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { inWorld, told } from "./in-world.js";

const DISPOSITIONS = ["overwrite-if", "overwrite", "open-if"] as const;

describe("the content of writeFile", () => {
  for (const disposition of DISPOSITIONS) {
    it(`replaces a longer one with ${disposition}, also from a stream of strings`, () =>
      inWorld(async (world) => {
        const session = await world.library("one");
        await session.writeFile("ca:/f", "the long old content");
        assert.equal(await session.writeFile("ca:/f", ["né", Buffer.from("w")], { disposition }), 4);
        assert.equal(
          Buffer.concat(await Readable.from(session.readFile("ca:/f")).toArray()).toString(),
          "néw",
        );
      }));

    it(`is rejected with ${disposition} if it is no bytes, and the old one stays`, () =>
      inWorld(async (world) => {
        const session = await world.library("one");
        await session.writeFile("ca:/f", "old");
        // An overwrite in place has truncated the file by the time it reads a stream.
        const streams = disposition === "overwrite" ? [] : [[1, 2]];
        for (const source of [Uint16Array.of(1), new ArrayBuffer(4), undefined, null, 5, {}, ...streams]) {
          assert.equal(
            await told(session.writeFile("ca:/f", source as never, { disposition })),
            "INVALID_ARGUMENT",
          );
          assert.equal(world.content("f"), "old");
        }
      }));

    it(`is given up with ${disposition} by its signal while the source is silent`, () =>
      inWorld(async (world) => {
        const session = await world.library("one");
        await session.writeFile("ca:/f", "old");
        const abort = new AbortController();
        async function* silent() {
          yield new Uint8Array(40).fill(1);
          await new Promise(() => {});
        }
        const written = told(
          session.writeFile("ca:/f", silent(), { disposition, chunkBytes: 16, signal: abort.signal }),
        );
        await world.pass(500);
        abort.abort();
        assert.equal(await written, "CANCELLED");
        if (disposition === "overwrite-if") assert.equal(world.content("f"), "old");
        await session.open("ca:/f", { shareMode: {} });
      }));
  }
});

it("mkdir rejects a file without bytes, and a name that comes twice", () =>
  inWorld(async (world) => {
    const session = await world.library("one");
    const file = { name: "a", content: Buffer.from("x") };
    for (const files of [[file, file], [{ name: "a" }], [{ name: "a", content: new ArrayBuffer(4) }]]) {
      assert.equal(await told(session.mkdir("ca:/d", { files: files as never })), "INVALID_ARGUMENT");
      assert.equal(await told(session.stat("ca:/d")), "OBJECT_NAME_NOT_FOUND");
    }
  }));
