import assert from "node:assert/strict";
import {
  SMB2_CREATE,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_QUERY_INFO,
  SMB2_SET_INFO,
} from "../../../src/protocols/smb/wire/header.js";
import { type Asked, context, createBody, type CreateOptions, fixed, leaseOf } from "./client.js";
import { closeRequest, MAY_DELETE, must, NO_FILE, related, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const OPEN = 1;
const READ_ATTRIBUTES = 0x80;
const GUID = Buffer.alloc(16, 9);

const create = (name: string, options: CreateOptions = {}): Asked => ({
  command: SMB2_CREATE,
  body: createBody(name, options),
});

/** FileStandardInformation. */
const query = (file: Buffer = NO_FILE): Asked => ({
  command: SMB2_QUERY_INFO,
  body: fixed(41, { u8_2: 1, u8_3: 5, u32_4: 24, b_24: file }),
});

/** A file "a" of five bytes. */
async function scene() {
  const world = new SmbWorld();
  const server = await world.server();
  const anna = await client(server);
  await anna.ask(create("a"), ...[writeRequest(NO_FILE, "hello"), closeRequest(NO_FILE)].map(related));
  /** Returns what the queries of a compound say, and how often it looked at a file. */
  const run = async (who: typeof anna, first: Asked, ...more: Asked[]) => {
    let stats = 0;
    world.faults = (operation, _path, phase) => void (operation === "stat" && phase === "before" && stats++);
    const responses = await who.ask(first, ...more.map(related));
    assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([0]));
    const bodies = responses
      .filter((_, i) => more[i - 1]?.command === SMB2_QUERY_INFO)
      .map(({ body }) => body);
    return {
      sizes: bodies.map((body) => body.readUInt32LE(16)),
      isDeletePending: bodies[0]?.[28] === 1,
      stats,
    };
  };
  return { server, anna, run };
}

describe("SMB: a query in the compound of a create", () => {
  it("the stat compound of Linux looks at the file once", async () => {
    const { anna, run } = await scene();
    const opening = create("a", { disposition: OPEN, access: READ_ATTRIBUTES });
    const { sizes, stats } = await run(anna, opening, query(), query(), closeRequest(NO_FILE));
    assert.deepEqual([sizes, stats], [[5, 5], 1]);
  });

  it("with a lease, which caches the size, it looks again after the grant if the file has another handle", async () => {
    const { anna, run } = await scene();
    const lease = { oplock: 0xff, contexts: context.list(["RqLs", leaseOf(GUID, 7)]) };
    const opening = create("a", { disposition: OPEN, access: READ_ATTRIBUTES, ...lease });
    assert.equal((await run(anna, opening, query())).stats, 1);
    assert.equal((await run(anna, opening, query())).stats, 2);
  });

  it("sees a write of the same compound", async () => {
    const { anna, run } = await scene();
    const { sizes } = await run(anna, create("a"), query(), writeRequest(NO_FILE, "more", 5), query());
    assert.deepEqual(sizes, [5, 9]);
  });

  it("is about the file that it names", async () => {
    const { anna, run } = await scene();
    const { file } = await anna.create("a");
    assert.deepEqual((await run(anna, create("b"), query(file))).sizes, [5]);
  });

  for (const how of ["replay", "reconnect"])
    it(`sees delete pending after a ${how}`, async () => {
      const { server, anna, run } = await scene();
      const durable = { contexts: context.list(["DH2Q", fixed(32, { u32_4: 2, b_16: GUID })]) };
      const { file } = await anna.create("a", durable);
      const deleting = await anna.create("a", { access: MAY_DELETE });
      const head = fixed(33, { u8_2: 1, u8_3: 13, u32_4: 1, u16_8: 96, b_16: deleting.file });
      await must(anna, { command: SMB2_SET_INFO, body: Buffer.concat([head, Buffer.of(1)]) });
      if (how === "reconnect") anna.connection.end();
      const again =
        how === "replay"
          ? { ...create("a", durable), flags: SMB2_FLAGS_REPLAY_OPERATION }
          : create("a", {
              contexts: context.list(["DH2C", fixed(36, { b_0: file, b_16: GUID, u32_32: 2 })]),
            });
      assert.ok((await run(how === "replay" ? anna : await client(server), again, query())).isDeletePending);
    });
});
