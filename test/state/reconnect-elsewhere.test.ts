import assert from "node:assert/strict";
import { v1 } from "../../src/wire/index.js";
import { assertCode, type Client, guid, World } from "./harness.js";

const { ErrorCode } = v1;

/** A client that is faster than anybody who would notice that it has lost its node, and names no previous session. */
describe("a handle that its client takes up at another node while it is connected", () => {
  let world: World;
  let before: Client;
  let handle: v1.IHandleRecord;

  function begin(options: { readonly level?: number }): void {
    world = new World(options);
    before = world.client("a");
    handle = world.opened(before, { guid: "g" });
  }

  beforeEach(() => begin({ level: 2 }));

  let sessions = 0;
  const again = (node = "n2", more: Partial<v1.IOpenSession> = {}): Client =>
    world.client(`a${++sessions}`, node, { clientGuid: before.guid, principal: "a", ...more });

  it("is asked for at its node, and given when that has ended what runs", () => {
    const after = again();
    assertCode(world.reconnect(after, handle), ErrorCode.NOT_READY);
    const [asked] = world.eventsOf("session-ending");
    assert.deepEqual([asked?.node, asked?.sessionId], ["n1", before.sessionId]);
    world.disconnect(before);
    assert.equal(world.reconnect(after, handle).error, undefined);
  });

  it("is given when its node is declared down", () => {
    const after = again();
    assertCode(world.reconnect(after, handle), ErrorCode.NOT_READY);
    world.kill("n1");
    assert.equal(world.reconnect(after, handle).error, undefined);
  });

  it("is not there for anybody who does not prove to be its client, and nobody is asked", () => {
    const rejected: [Client, Partial<v1.IReconnectHandle>, v1.ErrorCode][] = [
      [again(), { createGuid: guid("other") }, ErrorCode.OBJECT_NAME_NOT_FOUND],
      [again("n2", { principal: "b" }), {}, ErrorCode.ACCESS_DENIED],
      [again("n2", { clientGuid: guid("b") }), {}, ErrorCode.OBJECT_NAME_NOT_FOUND],
      [again("n1"), {}, ErrorCode.OBJECT_NAME_NOT_FOUND],
    ];
    for (const [client, more, code] of rejected) {
      assertCode(world.reconnect(client, handle, more), code);
      assert.deepEqual(world.eventsOf("session-ending"), []);
    }
  });

  it("is connected, and no more, while the cluster has members that do not know better", () => {
    begin({});
    assertCode(world.reconnect(again(), handle), ErrorCode.OBJECT_NAME_NOT_FOUND);
  });
});
