import assert from "node:assert/strict";
import type { ClientNetwork } from "../../src/client/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { addressOf } from "./cluster-world/cluster-node.js";
import { flood, type FloodKind, FLOODS, keyServerAt } from "./lean/flood.js";
import { codeOf, Stage } from "./named-lock-stage.js";

const NOTHING = Uint8Array.of();
const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));

/** Without a quorum, until the returned function is called. */
async function outage(stage: Stage): Promise<() => void> {
  for (const node of stage.world.nodes) stage.isolate(node);
  await stage.until("no leader", () => stage.world.leader() === undefined);
  return () => stage.world.nodes.forEach((node) => stage.isolate(node, false));
}

describe("a flood", () => {
  for (const kind of Object.keys(FLOODS) as FloodKind[])
    it(
      `of ${kind} slows no other client`,
      Stage.play(({ world }) => flood(world, world.sim.seeds.stream("flood"), [kind])),
    );

  it(
    "of locks has one window in flight",
    Stage.play(async (stage) => {
      let [inFlight, most] = [0, 0];
      const ids = new Set<unknown>();
      const { session } = await stage.program(0, {}, (network) => ({
        ...network,
        async openFileStream(address, timeoutMs, events) {
          const stream = await network.openFileStream(address, timeoutMs, {
            onMessage: (response) => (
              (inFlight -= Number(ids.delete(response.id))), events.onMessage(response)
            ),
            onClosed: (why) => events.onClosed(why),
          });
          const send: typeof stream.send = (request) => {
            if (request.acquireNamedLock && ids.add(request.id)) most = Math.max(most, ++inFlight);
            stream.send(request);
          };
          return { congested: false, send, close: (silent) => stream.close(silent) };
        },
      }));
      const locks = await Promise.all(times(600, (i) => session.lock(`lock-${i}`)));
      assert.equal(most, 256);
      assert.ok(locks.every(({ lost }) => !lost.aborted));
    }),
  );

  const onKey: Record<string, (key: string) => v1.ICommand> = {
    claims: (key) => ({ claimKey: { key, node: "peer" } }),
    updates: (key) => ({ updateKey: { key, node: "peer" } }),
    "hand-overs": (key) => ({ handOverKey: { key, node: "peer" } }),
    effects: (key) => ({ batch: { commands: [{ beginEffect: { effect: { key, owner: "peer" } } }] } }),
  };
  for (const [kind, commandOn] of Object.entries(onKey))
    it(
      `of ${kind} on keys with large states takes turns by the size of those`,
      Stage.play(async (stage) => {
        const { keys } = keyServerAt(stage.world, 1, { server: "owner" });
        const names = times(20, (i) => `k${i}`);
        for (const name of names) await keys.claim(name, new Uint8Array(limits.keyStateBytesMax));
        const coordinator = stage.world.nodes[0]?.coordinator ?? assert.fail();
        const ended: string[] = [];
        const send = (client: string, command: v1.ICommand) =>
          coordinator.executeWith(command, undefined, () => ended.push(client), { client, isGone: false });
        for (const name of names) send("flood", commandOn(name));
        send("other", commandOn("small"));
        assert.equal(ended.length, 0, "all pass the gate");
        await stage.until("all have their results", () => ended.length > names.length);
        assert.equal(ended.indexOf("other"), limits.logWindowBytes / limits.keyStateBytesMax);
      }),
    );

  it(
    "is told that a call has waited behind its own backlog",
    Stage.play(async (stage) => {
      const { keys } = keyServerAt(stage.world, 1, { server: "s" });
      await keys.register();
      const large = new Uint8Array(limits.keyStateBytesMax);
      const backlog = times(200, (i) => keys.claim(`k${i}`, large));
      await assert.rejects(keys.claim("last", large, { deadlineMs: 1 }), /behind this server's other calls/);
      await Promise.all(backlog);
    }),
  );

  it(
    "gets OVERLOADED beyond its client's limit, and another client does not",
    Stage.play(async (stage) => {
      const { coordinator } = stage.world.nodes[0] ?? {};
      await outage(stage);
      const codes: unknown[] = [];
      const command = { storeKey: { key: "k", node: "n", state: new Uint8Array(62 * 1024 + 1_000) } };
      const send = (client: string) =>
        coordinator?.executeWith(command, undefined, ({ error }) => codes.push(error?.code), {
          client,
          isGone: false,
        });
      times(limits.clientQueueBytesMax / (64 * 1024), () => send("flood"));
      send("other");
      assert.deepEqual(codes, []);
      send("flood");
      assert.deepEqual(codes, [ErrorCode.OVERLOADED]);
      await stage.pass(11_000);
      assert.deepEqual(new Set(codes.slice(1)), new Set([ErrorCode.NO_QUORUM]));
      assert.equal(codes.length, 130);
    }),
  );
});

describe("work that nobody waits for", () => {
  it(
    "is dropped at the node when its stream has closed",
    Stage.play(async (stage) => {
      const { keys, network } = keyServerAt(stage.world, 1, { server: "s", incarnation: 1 });
      await keys.register();
      const end = await outage(stage);
      const stream = await network.openCoordinatorStream(addressOf(1), 1_000, {
        onMessage() {},
        onClosed() {},
      });
      times(2_000, (i) =>
        stream.send({ id: i, command: { claimKey: { key: `k${i}`, node: "s", nodeIncarnation: 1 } } }),
      );
      stream.close();
      await stage.pass(100);
      end();
      await keys.claim("wanted", NOTHING);
      assert.deepEqual(
        [...stage.state.keyHeads()].map(({ key }) => key),
        ["wanted"],
      );
    }),
  );
});

describe("after an outage of 30 s", () => {
  it(
    "a new key is served within a second",
    Stage.play(async (stage) => {
      const { nodes } = stage.world;
      const leader = nodes.find(({ replica }) => replica === stage.world.leader()) ?? assert.fail();
      const { keys } = keyServerAt(stage.world, leader.id, { server: "s" }, undefined, stage.world.addresses);
      await keys.own("first", () => {});
      const pause = (isPaused: boolean) => nodes.forEach((node) => node !== leader && node.pause(isPaused));
      pause(true);
      for (let i = 0; i < 300; i++, await stage.pass(100))
        keys.own(`given-up/${i}`, () => {}, { deadlineMs: 2_000 }).catch(() => {});
      pause(false);
      const beganMs = stage.nowMs;
      await keys.own("new", () => {});
      assert.ok(stage.nowMs - beganMs < 1_000, `${stage.nowMs - beganMs} ms`);
    }),
  );
});

describe("a claim of a key whose owner is at work", () => {
  it(
    "waits for the hand-over without polling the log",
    Stage.play(async (stage) => {
      const owner = keyServerAt(stage.world, 1, { server: "owner", onRecall: () => stage.pass(8_500) }).keys;
      const peer = keyServerAt(stage.world, 2, { server: "peer", onGain() {} }).keys;
      const { epoch } = await owner.claim("k", NOTHING);
      await peer.register();
      const [revision, beganMs] = [stage.revision, stage.nowMs];
      assert.equal(await codeOf(peer.claim("k", NOTHING, { expectEpoch: epoch ?? 0 })), "success");
      assert.ok(stage.nowMs - beganMs < 8_600, `${stage.nowMs - beganMs} ms`);
      // The owner takes a recall back that is not repeated.
      assert.ok(stage.revision - revision <= 10, `${stage.revision - revision} entries`);
    }),
  );

  it(
    "that gives up has onGain told again when the recalled function ends, although a later one still runs",
    Stage.play(async (stage) => {
      let gains = 0;
      const owner = keyServerAt(stage.world, 1, { server: "owner", onGain: () => void gains++ }).keys;
      const peer = keyServerAt(stage.world, 2, { server: "peer" }).keys;
      const begin = () =>
        new Promise<{ epoch: number; end: () => void }>((begun) => {
          void owner.own("k", ({ epoch }) => new Promise<void>((end) => begun({ epoch, end })));
        });
      const recalled = await begin();
      const claim = peer.claim("k", NOTHING, { expectEpoch: recalled.epoch, deadlineMs: 1_000 });
      assert.notEqual(await codeOf(claim), "success");
      await stage.pass(20_000);
      await begin();
      const before = gains;
      recalled.end();
      await stage.pass(1_000);
      assert.deepEqual([before, gains], [2, 3]);
    }),
  );
});

describe("beside a dead node", () => {
  const counting =
    (dials: string[]) =>
    <Network extends ClientNetwork>(network: Network) =>
      new Proxy(network, {
        get(target, name) {
          const member: unknown = Reflect.get(target, name);
          if (typeof member !== "function" || !String(name).startsWith("open")) return member;
          return (...dial: unknown[]): unknown => (
            dials.push(`${String(name)} ${dial[0] as string}`), member.apply(target, dial)
          );
        },
      });

  it(
    "idle sessions, sessions with a lock, observers and key servers dial nothing",
    Stage.play(async (stage) => {
      const dials: string[] = [];
      const nodes = stage.world.addresses;
      const programs = await Promise.all(times(9, (i) => stage.program(i % 3, {}, counting(dials))));
      for (const [i, { session }] of programs.entries()) {
        if (i >= 6) await session.lock(`held-${i}`);
        else if (i >= 3)
          stage.world.follow(
            (async () => {
              for await (const _ of session.observe("observed"));
            })(),
          );
      }
      const servers = [1, 2, 3].map(
        (id) => keyServerAt(stage.world, id, { server: `s${id}`, onGain() {} }, counting(dials), nodes).keys,
      );
      for (const keys of servers) await keys.register();
      stage.world.nodes[0]?.crash(false);
      await stage.pass(20_000);
      for (const { session } of programs) await session.stat("demo:/");
      await stage.pass(10_000);
      dials.length = 0;
      await stage.pass(30_000);
      assert.deepEqual(dials, []);
      assert.ok(servers.every((keys) => keys.leaseLeftMs() > 0));
    }),
  );
});
