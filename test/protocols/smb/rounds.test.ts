import assert from "node:assert/strict";
import { SMB2_CREATE } from "../../../src/protocols/smb/wire/header.js";
import { DEFER_MS, SteppedLog } from "../../filenode/early-world.js";
import { World } from "../../filenode/world.js";
import { type Asked, createBody, type SmbClient } from "./client.js";
import { DELETE_PENDING, leased } from "./operations.js";
import { closeRequest, MAY_DELETE, must, NO_FILE, related, renameRequest, writeRequest } from "./requests.js";
import { client, smbServer, SmbWorld } from "./world.js";

const OPEN = 1;
const CREATE = 2;

const create = (name: string, more: Parameters<typeof createBody>[1]): Asked => ({
  command: SMB2_CREATE,
  body: createBody(name, more),
});

describe("SMB: awaited rounds of the log", () => {
  let log: SteppedLog;
  let anna: SmbClient;

  beforeEach(async () => {
    log = new SteppedLog();
    const world = new World();
    world.init();
    const coordinator = log.through(world.coordinator.client());
    const { node, vfs } = await world.start("n1", { coordinator, deferMs: DEFER_MS });
    await vfs.create("old");
    anna = await client(smbServer({ name: "n1", runtime: world.time.runtime(77), node }, 0));
  });

  /** Of a compound that ends with a close. */
  const rounds = (first: Asked, ...more: Asked[]) =>
    log.rounds(async () => {
      const responses = await anna.ask(first, ...[...more, closeRequest(NO_FILE)].map(related));
      assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([0]));
    });

  it("a persistent create with a lease: one, and one for its close", async () => {
    let file: Buffer = NO_FILE;
    const creating = async () =>
      ({ file } = await anna.create("new", { disposition: CREATE, ...leased("new") }));
    assert.equal(await log.rounds(creating), 1);
    assert.equal(await log.rounds(() => must(anna, closeRequest(file))), 1);
  });

  it("create, write and close of a durable handle with a lease: one", async () => {
    assert.equal(
      await rounds(
        create("new", { disposition: CREATE, ...leased("new", false) }),
        writeRequest(NO_FILE, "x"),
      ),
      1,
    );
  });

  it("mkdir: one", async () => {
    assert.equal(await rounds(create("d", { disposition: CREATE, options: 1 })), 1);
  });

  it("rename: one for the open, one for the rename", async () => {
    const opening = create("old", { disposition: OPEN, access: MAY_DELETE });
    assert.equal(await rounds(opening, renameRequest(NO_FILE, "new")), 2);
  });

  it("delete pending: one for the open, one for the delete", async () => {
    assert.equal(await rounds(create("old", { disposition: OPEN, access: MAY_DELETE }), DELETE_PENDING), 2);
  });

  it("delete on close: the same", async () => {
    assert.equal(await rounds(create("old", { disposition: OPEN, access: MAY_DELETE, options: 0x1000 })), 2);
  });
});

describe("SMB: a write through a non-durable handle", () => {
  it("is synced only with SMB2_WRITEFLAG_WRITE_THROUGH", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const write = writeRequest((await anna.create("new", { disposition: CREATE })).file, "x");
    let syncs = 0;
    world.faults = (operation, _path, phase) => void (operation === "sync" && phase === "before" && syncs++);
    await must(anna, write);
    assert.equal(syncs, 0);
    write.body.writeUInt32LE(1, 44);
    await must(anna, write);
    assert.notEqual(syncs, 0);
  });
});
