import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { Backpressure } from "../../../src/protocols/smb/backpressure.js";
import { SESSIONS_PER_CONNECTION_MAX } from "../../../src/protocols/smb/commands/session-setup.js";
import { Credits } from "../../../src/protocols/smb/credits.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import { HEADER, SMB2_CHANGE_NOTIFY, SMB2_SESSION_SETUP } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_INSUFFICIENT_RESOURCES,
  STATUS_MORE_PROCESSING_REQUIRED,
} from "../../../src/protocols/smb/wire/status.js";
import { SimListener } from "../../simulation/cluster-world/sim-socket.js";
import { firstMessage } from "../../../src/testing/smb/ntlm-client.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { fixed, overSocket, PASSWORD, SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

describe("SMB: limits hold at their edge", () => {
  it("sessions of a connection", async () => {
    const anna = await client(await new SmbWorld().server());
    for (let sessions = 1; sessions <= limits.smbSessionsMax; sessions++)
      assert.equal(await anna.logon(), 0, `session ${sessions + 1}`);
    // Logging all of them in would take seconds.
    const { sessions } = anna.connection;
    const session = sessions.get(anna.sessionId) ?? assert.fail();
    for (let id = 1n; sessions.size < SESSIONS_PER_CONNECTION_MAX - 1; id++) sessions.set(id, session);
    assert.equal(await anna.logon(), 0);
    assert.equal(await anna.logon(), STATUS_INSUFFICIENT_RESOURCES);
  });

  it("sessions of a connection that are not authenticated yet", async () => {
    const stranger = new SmbClient(await new SmbWorld().server());
    await stranger.negotiate();
    const token = firstMessage();
    const body = Buffer.concat([fixed(25, { u16_12: HEADER + 24, u16_14: token.length }), token]);
    const begin = async () => (await stranger.one(SMB2_SESSION_SETUP, body)).status;
    for (let begun = 0; begun < limits.smbSessionsMax; begun++)
      assert.equal(await begin(), STATUS_MORE_PROCESSING_REQUIRED);
    assert.equal(await begin(), STATUS_INSUFFICIENT_RESOURCES);
  });

  it("connections of a session", async () => {
    const server = await new SmbWorld().server();
    const first = await client(server);
    const join = async () => {
      const next = new SmbClient(server, first.guid);
      await next.negotiate();
      return { next, status: await next.logon("anna", PASSWORD, 0n, first) };
    };
    for (let connections = 1; connections < limits.smbChannelsMax; connections++) {
      const { next, status } = await join();
      assert.equal(status, 0, `connection ${connections + 1}`);
      assert.equal((await next.connectTree()).status, 0);
    }
    assert.equal((await join()).status, STATUS_INSUFFICIENT_RESOURCES);
    assert.equal((await first.create("still.txt")).status, 0, "the session goes on");
    const [, second] = first.connection.client?.connections ?? [];
    second?.end();
    assert.equal((await join()).status, 0, "there is room again");
  });

  it("shares that a session has connected to", async () => {
    const anna = await client(await new SmbWorld().server());
    for (let trees = 1; trees < limits.smbTreesMax; trees++)
      assert.equal((await anna.connectTree()).status, 0, `share ${trees + 1}`);
    assert.equal((await anna.connectTree()).status, STATUS_INSUFFICIENT_RESOURCES);
  });

  it("requests that wait for changes of a folder", async () => {
    const anna = await client(await new SmbWorld().server());
    const { file } = await anna.create("", { disposition: 1, access: 0x1200a9 });
    const watch = () => anna.one(SMB2_CHANGE_NOTIFY, fixed(32, { u32_4: 4_096, b_8: file, u32_24: 1 }));
    for (let waiting = 0; waiting < limits.smbNotifiesMax; waiting++) void watch();
    await quiet();
    assert.equal(anna.interim.length, limits.smbNotifiesMax);
    assert.equal((await watch()).status, STATUS_INSUFFICIENT_RESOURCES);
  });

  it("requests under way", () => {
    const credits = new Credits();
    const granted = credits.grant(65_535) + credits.grant(65_535);
    assert.equal(granted + 1, limits.smbCreditsMax);
    assert.ok(credits.take(0, limits.smbCreditsMax));
    assert.ok(!credits.take(limits.smbCreditsMax, 1));
    assert.equal(credits.grant(0), 1, "nobody is left without any");
  });

  it("bytes of answers that the client does not take", async () => {
    let unsent = 0;
    const space = new Backpressure(() => unsent, { soon: (run) => run() });
    const piece = limits.smbBytesUnderWayMax / 4;
    let done = 0;
    const send = () =>
      space.reserve(piece, async () => {
        unsent += piece;
        done += 1;
      });
    for (let i = 0; i < 6; i++) void send();
    await quiet();
    assert.equal(done, 4);
    unsent = 0;
    space.next();
    await quiet();
    assert.equal(done, 6);
  });

  it("bytes of responses that are signed in one turn of the event loop", async () => {
    const nextTurn: (() => void)[] = [];
    const backpressure = new Backpressure(() => 0, { soon: (run) => void nextTurn.push(run) });
    let done = 0;
    for (let i = 0; i < 5; i++)
      void backpressure.reserve(limits.pieceBytesMax, async () => {}).then(() => done++);
    for (const expected of [2, 4, 5]) {
      await quiet();
      assert.equal(done, expected);
      nextTurn.shift()?.();
    }
  });

  it("bytes of requests that are not answered yet", async () => {
    const listener = new SimListener();
    await smbProtocol(await new SmbWorld().server(), listener).start();
    const [anna, socket] = await overSocket(listener);
    const { file } = await anna.create("", { disposition: 1, access: 0x1200a9 });
    const rest = limits.smbBytesUnderWayMax / 32;
    const watch = (bytes: number) => {
      const body = fixed(32, { u32_4: 4_096, b_8: file, u32_24: 1 });
      return anna.one(SMB2_CHANGE_NOTIFY, Buffer.concat([body, Buffer.alloc(bytes - HEADER - body.length)]));
    };
    for (let i = 0; i < 32; i++) void watch(rest);
    await quiet();
    assert.equal(socket.isPaused, false, "as many as there may be");
    void watch(HEADER + 32);
    await quiet();
    assert.equal(socket.isPaused, true, "one more");
    const [ben] = await overSocket(listener, "ben");
    assert.equal(
      (await ben.create("new.txt")).status,
      0,
      "others are served, and their work answers the first",
    );
    await quiet();
    assert.equal(socket.isPaused, false);
  });

  it("time without a logon", async () => {
    const world = new SmbWorld();
    const stranger = new SmbClient(await world.server());
    await stranger.negotiate();
    world.time.advance(limits.smbLogonWithinMs - 1);
    assert.ok(!stranger.closed);
    world.time.advance(1);
    assert.ok(stranger.closed);
  });

  it("connections of a node", async () => {
    let connect: (socket: Socket) => void = () => {};
    const listener = {
      listen: async (onConnection: typeof connect) => void (connect = onConnection),
      close() {},
    };
    await smbProtocol(await new SmbWorld().server(), listener).start();
    let rejected = 0;
    const knock = () => {
      const idle = { setNoDelay() {}, setKeepAlive() {}, pause() {}, resume() {} };
      const socket = Object.assign(new EventEmitter(), idle, { destroy: () => void (rejected += 1) });
      connect(socket as unknown as Socket);
      return socket;
    };
    const first = knock();
    for (let connections = 1; connections < limits.smbConnectionsMax; connections++) knock();
    assert.equal(rejected, 0);
    knock();
    assert.equal(rejected, 1);
    Object.assign(first, { end() {} }).emit("close");
    knock();
    assert.equal(rejected, 1, "there is room again");
  });
});
