import assert from "node:assert/strict";
import { LATE_INTERIM_AFTER_MS } from "../../../src/protocols/smb/compound.js";
import {
  SMB2_CHANGE_NOTIFY,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_ECHO,
  SMB2_FLAGS_ASYNC_COMMAND,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_QUERY_INFO,
  SMB2_SET_INFO,
  splitCompound,
} from "../../../src/protocols/smb/wire/header.js";
import { STATUS_PENDING } from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { type Asked, context, createBody, fixed, leaseOf, type SmbClient } from "./client.js";
import { requests } from "./linux-client.js";
import {
  closeRequest,
  MAY_DELETE,
  must,
  NO_FILE,
  notifyRequest,
  OPEN_DIRECTORY,
  related,
  renameRequest,
} from "./requests.js";
import { client, SmbWorld } from "./world.js";

const KEY = Buffer.alloc(16, 0x1e);
const leased = { oplock: 0xff, contexts: context.list(["RqLs", leaseOf(KEY, 7)]) };
const ECHO: Asked = { command: SMB2_ECHO, body: fixed(4) };
const EXCLUSIVE = 2;
/** So that the close waits for a commit. */
const DELETE_ON_CLOSE = { access: MAY_DELETE, options: 0x1000 };

/** The messages since the last call, each as the commands that it responds to; "?" marks an interim response. */
function messagesTo(smb: SmbClient): string[] {
  return smb.messages.splice(0).map((message) =>
    splitCompound(message)
      .map(({ header }) => `${header.Command}${header.Status === STATUS_PENDING ? "?" : ""}`)
      .join(" "),
  );
}

describe("SMB: interim responses", () => {
  it("are not sent for a compound whose commits are slow", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    messagesTo(anna);
    world.commitMs = 50;
    const responses = await world.until(
      anna.ask(
        { command: SMB2_CREATE, body: createBody("new", { ...leased, ...DELETE_ON_CLOSE }) },
        related({
          command: SMB2_QUERY_INFO,
          body: fixed(41, { u8_2: 1, u8_3: 5, u32_4: 24, b_24: NO_FILE }),
        }),
        related(closeRequest(NO_FILE)),
      ),
    );
    assert.deepEqual(
      responses.map(({ status, header }) => [status, header.Flags & SMB2_FLAGS_ASYNC_COMMAND]),
      [
        [0, 0],
        [0, 0],
        [0, 0],
      ],
    );
    assert.deepEqual(messagesTo(anna), [`${SMB2_CREATE} ${SMB2_QUERY_INFO} ${SMB2_CLOSE}`]);
  });

  it("are not sent early for a rename or a close, but for a lock that waits", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    const [anna, ben] = [await client(server), await client(server, "ben", 2)];
    const { file } = await anna.create("old", DELETE_ON_CLOSE);
    await must(ben, requests.lock((await ben.create("locked")).file));
    const locked = await anna.create("locked");
    messagesTo(anna);
    world.commitMs = 50;
    await world.until(must(anna, renameRequest(file, "new")));
    await world.until(must(anna, closeRequest(file)));
    void anna.ask(requests.lock(locked.file, EXCLUSIVE));
    for (const ms of [50, 20]) {
      await quiet();
      world.time.advance(ms);
    }
    assert.deepEqual(messagesTo(anna), [`${SMB2_SET_INFO}`, `${SMB2_CLOSE}`, `${SMB2_LOCK}?`]);
  });

  it("split a compound into single responses, also those that follow", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { file } = await anna.create("old", { access: MAY_DELETE });
    messagesTo(anna);
    const delays = [2 * LATE_INTERIM_AFTER_MS];
    world.commitMsOf = () => delays.pop() ?? 0;
    await world.until(anna.ask(ECHO, ECHO, renameRequest(file, "new"), ECHO, ECHO), 500);
    assert.deepEqual(
      messagesTo(anna),
      [SMB2_ECHO, SMB2_ECHO, `${SMB2_SET_INFO}?`, SMB2_SET_INFO, SMB2_ECHO, SMB2_ECHO].map(String),
    );
  });

  it("follow the single responses of a compound that ends in CHANGE_NOTIFY", async () => {
    const anna = await client(await new SmbWorld().server());
    messagesTo(anna);
    const open: Asked = { command: SMB2_CREATE, body: createBody("", OPEN_DIRECTORY) };
    void anna.ask(ECHO, open, related(notifyRequest(NO_FILE)));
    await quiet();
    assert.deepEqual(messagesTo(anna), [`${SMB2_ECHO}`, `${SMB2_CREATE}`, `${SMB2_CHANGE_NOTIFY}?`]);
  });

  it("are sent for a CREATE that waits for a lease break at the head of a compound", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    const [anna, ben] = [await client(server), await client(server, "ben", 2)];
    await anna.create("book", leased);
    messagesTo(ben);
    const compound = ben.ask(
      { command: SMB2_CREATE, body: createBody("book") },
      related(closeRequest(NO_FILE)),
    );
    await quiet();
    world.time.advance(20);
    assert.deepEqual(messagesTo(ben), [`${SMB2_CREATE}?`]);
    await anna.must(SMB2_OPLOCK_BREAK, fixed(36, { b_8: KEY, u32_24: 3 }));
    assert.deepEqual(
      (await compound).map(({ status }) => status),
      [0, 0],
    );
    assert.deepEqual(messagesTo(ben), [`${SMB2_CREATE} ${SMB2_CLOSE}`]);
  });

  it("are sent for each slow request of a connection at its own time", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const [a, b] = [
      await anna.create("a", { access: MAY_DELETE }),
      await anna.create("b", { access: MAY_DELETE }),
    ];
    world.commitMs = 3 * LATE_INTERIM_AFTER_MS;
    for (const [i, { file }] of [a, b].entries()) {
      world.time.advance(1_000);
      void anna.ask(renameRequest(file, `new ${i}`));
      await quiet();
    }
    messagesTo(anna);
    for (const afterMs of [LATE_INTERIM_AFTER_MS - 1_000, 1_000]) {
      world.time.advance(afterMs - 1);
      assert.deepEqual(messagesTo(anna), []);
      world.time.advance(1);
      assert.deepEqual(messagesTo(anna), [`${SMB2_SET_INFO}?`]);
    }
  });

  it("are sent for another request inside a compound only when it takes very long", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { file } = await anna.create("old", { access: MAY_DELETE, ...leased });
    messagesTo(anna);
    world.commitMs = 2 * LATE_INTERIM_AFTER_MS;
    const compound = anna.ask(renameRequest(file, "new"), related(closeRequest(NO_FILE)));
    await quiet();
    world.commitMs = 0;
    world.time.advance(LATE_INTERIM_AFTER_MS - 1);
    assert.deepEqual(messagesTo(anna), []);
    world.time.advance(1);
    assert.deepEqual(messagesTo(anna), [`${SMB2_SET_INFO}?`]);
    world.time.advance(LATE_INTERIM_AFTER_MS);
    assert.deepEqual(
      (await compound).map(({ status }) => status),
      [0, 0],
    );
  });
});

describe("SMB: the break of a directory lease", () => {
  it("follows the response to the client's own change", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const lease = { oplock: 0xff, contexts: context.list(["RqLs", leaseOf(KEY, 3)]) };
    await anna.create("d", { disposition: 2, options: 1, access: 0x1200a9 });
    const { file } = await anna.create("d\\old", { disposition: 2, access: MAY_DELETE });
    await anna.create("d", { disposition: 1, options: 1, access: 0x1200a9, ...lease });
    messagesTo(anna);
    await anna.ask(renameRequest(file, "d\\new"));
    await quiet();
    assert.deepEqual(messagesTo(anna), [`${SMB2_SET_INFO}`, `${SMB2_OPLOCK_BREAK}`]);
  });
});
