import assert from "node:assert/strict";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { ALL, assertCode, type Client, isParked, type OpenSpec, RH, SHARE_NONE, World } from "../harness.js";

const { PLAIN, DURABLE, RESILIENT, PERSISTENT } = v1.HandleKind;
const { OBJECT_NAME_NOT_FOUND, UNKNOWN_SESSION } = v1.ErrorCode;
const MAX = limits.closesPerEntryMax;
const BATCH = 200;
const MARKED = { deleteOnClose: true, access: ALL };

/** A session with so many handles of one kind, and more as a test asks. */
class Scene {
  readonly world: World;
  readonly client: Client;

  constructor(count: number, version = 4, spec: OpenSpec = { kind: PLAIN }) {
    this.world = new World({ level: version });
    this.client = this.world.client("a");
    for (let i = 0; i < count; i++) this.open(`many-${i}`, spec);
  }

  open(path: string, spec: OpenSpec): v1.IHandleRecord {
    this.world.file(path);
    return this.world.opened(this.client, { path, ...spec });
  }

  get openPaths(): string[] {
    const handles = [...this.world.machine.handlesOfSession(this.client.sessionId)];
    return handles.filter(({ state }) => state === v1.HandleState.HANDLE_OPEN).map(({ path }) => path);
  }

  get deletes(): string[] {
    return [...this.world.machine.effects()].map(({ path }) => path).sort();
  }

  /** Proposes as a leader does, to this machine and to one that was loaded from disk after the first batch. */
  drain(): v1.IEvent[] {
    const { world } = this;
    const events: v1.IEvent[] = [];
    const twin = new World();
    for (let entry = 0; entry < 100; entry++) {
      const commands = world.machine.due(world.nowMs, BATCH);
      if (commands.length === 0) return events;
      world.ok({ batch: { commands } });
      assert.ok(closes(world.events).length <= BATCH);
      events.push(...world.events);
      if (entry === 0) {
        twin.machine = world.machine;
        world.restart();
      } else {
        Object.assign(twin, { index: world.index - 1, nowMs: world.nowMs });
        twin.ok({ batch: { commands } });
        assert.equal(twin.machine.digest(), world.machine.digest());
      }
    }
    throw new Error("what is due does not come to an end");
  }
}

function closes(events: readonly v1.IEvent[]): string[] {
  const closing = events.filter(({ kind }) => kind === "handle-forced-closed" || kind === "handle-expired");
  return closing.map(({ kind, text }) => `${kind} ${text}`).sort();
}

const ENDS: Record<string, (scene: Scene) => unknown> = {
  "its connection": ({ world, client }) => world.disconnect(client),
  "a connection that nobody noticed": ({ world, client }) => world.ok(world.connectCommand(client)),
  "a connection, by another session": ({ world, client }) =>
    world.client("a", "n1", { previousSessionId: client.sessionId }),
  "its server": ({ world }) => world.kill("n1"),
  "the session": ({ world, client }) => world.ok({ closeSession: { fence: world.fence(client) } }),
};

describe("more handles than one entry closes", () => {
  function mixed(version: number): Scene {
    const scene = new Scene(MAX + 1, version);
    for (const kind of [PLAIN, DURABLE, RESILIENT, PERSISTENT])
      scene.open(`kind-${kind}`, { kind, guid: `g${kind}`, lease: RH, leaseKey: `k${kind}`, ...MARKED });
    return scene;
  }

  for (const [what, end] of Object.entries(ENDS))
    it(`close in batches at the end of ${what}, as level 3 closes them at once`, () => {
      const [before, now] = [mixed(3), mixed(4)];
      end(before);
      end(now);
      assert.ok(closes(before.world.events).length > MAX);
      assert.deepEqual(closes(now.world.events), []);
      const events = [...now.world.events, ...now.drain()];
      assert.deepEqual(closes(events), closes(before.world.events));
      assert.deepEqual(kinds(events), kinds(before.world.events));
      assert.deepEqual(now.openPaths.sort(), before.openPaths.sort());
      assert.deepEqual(now.deletes, before.deletes);
      assert.equal([...now.world.machine.sessions()].length, [...before.world.machine.sessions()].length);
    });

  const kinds = (events: readonly v1.IEvent[]) => events.map(({ kind }) => kind ?? "").sort();

  it("close at once up to the limit", () => {
    for (const end of Object.values(ENDS)) {
      const scene = new Scene(MAX);
      end(scene);
      assert.equal(closes(scene.world.events).length, MAX);
    }
  });

  it("close in batches when their session expires", () => {
    const scene = new Scene(MAX, 4, { kind: PERSISTENT });
    scene.open("marked", MARKED);
    const { world, client } = scene;
    world.disconnect(client);
    world.nowMs = world.session(client).deadlineMs ?? 0;
    const events = scene.drain();
    assert.equal(events.filter(({ kind }) => kind === "handle-expired").length, MAX + 1);
    assert.equal(events.filter(({ kind }) => kind === "session-expired").length, 1);
    assert.deepEqual(scene.deletes, ["marked"]);
    assert.equal(world.machine.session(client.sessionId), undefined);
  });

  it("leave nothing of a closed session to its client, through a takeover too", () => {
    const scene = new Scene(MAX);
    const { world, client } = scene;
    const handle = scene.open("kept", { guid: "g" });
    const close = { closeSession: { fence: world.fence(client) } };
    world.ok(close);
    world.refused(close, UNKNOWN_SESSION);
    world.kill("n1");
    world.refused(world.connectCommand(client), UNKNOWN_SESSION);
    const again = world.client("a", "n2");
    assert.notEqual(again.sessionId, client.sessionId);
    assertCode(world.reconnect(again, handle), OBJECT_NAME_NOT_FOUND);
    scene.drain();
    assert.equal(world.machine.session(client.sessionId), undefined);
  });

  it("keep their session while too many deletes are under way", () => {
    const scene = new Scene(MAX + 1, 4, { kind: PLAIN, ...MARKED });
    const { world, client } = scene;
    world.ok({ closeSession: { fence: world.fence(client) } });
    scene.drain();
    assert.equal(scene.deletes.length, MAX + 1);
    assert.ok(world.machine.session(client.sessionId));
    for (const effect of [...world.machine.effects()]) world.finish(effect);
    world.pass(1_000);
    assert.equal(world.machine.session(client.sessionId), undefined);
    assert.equal(world.files.size, 0);
  });

  it("cannot be reclaimed, are in no open's way, and delete nothing for a lost server", () => {
    const scene = new Scene(MAX);
    const { world, client } = scene;
    const resilient = scene.open("resilient", { kind: RESILIENT, guid: "r" });
    const replayed = { kind: DURABLE, guid: "d", lease: RH, leaseKey: "d" };
    const durable = scene.open("replayed", replayed);
    const repeated = { kind: PLAIN, id: "repeated", guid: "p", request: { slot: 1, sequence: 1 } };
    const plain = scene.open("repeated", repeated);
    scene.open("alone", { kind: RESILIENT, shareMode: SHARE_NONE, ...MARKED });
    world.kill("n1");
    world.connect(client);
    assertCode(world.reconnect(client, resilient), OBJECT_NAME_NOT_FOUND);
    world.open(client, { path: "replayed", ...replayed, replay: true });
    world.open(client, { path: "repeated", ...repeated });
    for (const handle of [durable, plain])
      assert.equal(world.handle(handle).state, v1.HandleState.HANDLE_CLOSED);
    world.opened(world.client("b", "n2"), { path: "alone" });
    const fresh = scene.open("fresh", { kind: PLAIN });
    scene.drain();
    assert.equal(world.handle(fresh).connected, true);
    assert.equal(world.handle(fresh).state, v1.HandleState.HANDLE_OPEN);
    assert.deepEqual(scene.deletes, []);
  });

  it("delete for a connection that ended before the server, ahead of the next open", () => {
    const scene = new Scene(MAX);
    const { world, client } = scene;
    scene.open("marked", { kind: PLAIN, ...MARKED });
    world.disconnect(client);
    world.kill("n1");
    assert.ok(isParked(world.open(world.client("b", "n2"), { path: "marked" })));
    assert.deepEqual(scene.deletes, ["marked"]);
  });

  it("stay doomed through any number of further ends, and through lost proposals", () => {
    const scene = new Scene(MAX);
    const { world, client } = scene;
    scene.open("marked", { kind: RESILIENT, ...MARKED });
    for (let move = 0; move < 12; move++) {
      world.disconnect(client);
      world.connect(client, move % 2 === 0 ? "n2" : "n3");
    }
    assert.ok((world.session(client).ends?.length ?? 0) <= 8);
    for (let lost = 0; lost < 10; lost++) assert.notEqual(world.machine.due(world.nowMs, BATCH).length, 0);
    scene.drain();
    assert.deepEqual([scene.openPaths, scene.deletes], [[], []]);
  });
});

describe("more byte-range locks than one entry releases", () => {
  const LOCKS_MAX = limits.lockReleasesPerEntryMax;

  /** A file for each number, with so many locks. */
  function locked(counts: readonly number[], spec: OpenSpec = { kind: PLAIN }): Scene {
    const scene = new Scene(0, 7);
    const { world, client } = scene;
    for (const [i, count] of counts.entries()) {
      const handle = scene.open(`locked-${i}`, spec);
      for (let left = count; left > 0; left -= limits.lockElementsMax) {
        const length = Math.min(left, limits.lockElementsMax);
        const elements = Array.from({ length }, () => ({ length: 1, failImmediately: true }));
        world.ok(world.lockCommand(client, handle, elements, { omitHeld: true }));
      }
    }
    return scene;
  }

  it("go with their session up to the limit", () => {
    const { world, client } = locked([LOCKS_MAX - 1, 1]);
    world.ok({ closeSession: { fence: world.fence(client) } });
    assert.equal(world.machine.counts().locks, 0);
  });

  it("do not count toward the limit if their handle outlives the connection", () => {
    const scene = locked([LOCKS_MAX - 1, 1]);
    const { world, client } = scene;
    assert.ifError(world.lock(client, scene.open("kept", { kind: PERSISTENT }), 0, 1).error);
    world.disconnect(client);
    assert.deepEqual([scene.openPaths, world.machine.counts().locks], [["kept"], 1]);
  });

  for (const [what, end] of Object.entries(ENDS))
    it(`go in batches at the end of ${what}`, () => {
      const scene = locked([LOCKS_MAX, 1]);
      end(scene);
      assert.deepEqual(closes(scene.world.events), []);
      const first = scene.world.machine.due(scene.world.nowMs, BATCH);
      assert.equal(first.filter(({ expireHandle }) => expireHandle).length, 1);
      assert.equal(closes(scene.drain()).length, 2);
      assert.equal(scene.world.machine.counts().locks, 0);
    });

  it("go in batches when their persistent handles expire", () => {
    const scene = locked([LOCKS_MAX, 1], { kind: PERSISTENT, timeoutMs: 1_000 });
    const { world, client } = scene;
    world.disconnect(client);
    world.nowMs += 1_000;
    assert.equal(world.machine.due(world.nowMs, BATCH).length, 1);
    assert.equal(closes(scene.drain()).length, 2);
    assert.equal(world.machine.counts().locks, 0);
  });
});
