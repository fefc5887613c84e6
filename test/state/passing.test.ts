import assert from "node:assert/strict";
import { COMMANDS } from "../../src/access/table.js";
import { grantWaitConditions } from "../../src/coordinator/grant-wait.js";
import type { CommandName } from "../../src/state/dispatch.js";
import { NEWEST_LEVEL, REVISIONS_PASSED } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { guid, World } from "./harness.js";

const DATE_MS = Date.UTC(2027, 0, 1);
const KEY = "g/k";
const server = (more: v1.INodeRecord = {}) => ({
  foreign: true,
  handsOverKeys: true,
  labels: { group: "g" },
  ...more,
});
const by = (node: string) => ({ key: KEY, node, nodeIncarnation: 1 });
const acquire = (holder: string, claim: v1.ILockClaimRecord = {}, more: v1.IAcquireLock = {}) => ({
  acquireLock: {
    claim: { id: guid(holder), name: "job", timeoutMs: 5_000, node: "n1", ...claim },
    waits: true,
    ...more,
  },
});

/** The lock has a living holder and a waiter. The key has a living owner, and a peer has asked for it. */
class Held extends World {
  constructor(level = NEWEST_LEVEL) {
    super({ level });
    for (const name of ["s1", "s2"]) this.register(name, 1, server());
    this.ok({ claimKey: { ...by("s1"), timeoutMs: 1_000 } });
    this.refused({ claimKey: { ...by("s2"), expectEpoch: this.epoch } }, ErrorCode.FROZEN);
    this.ok(acquire("holder", { processId: guid("process") }));
    this.ok(acquire("waiter"));
  }

  get epoch(): number {
    return this.machine.key(KEY)?.epoch ?? 0;
  }

  get lockHolders(): string[] {
    const held = [...this.machine.lockClaims()].filter(({ token }) => token !== 0);
    return held.map(({ id }) => Buffer.from(id).toString().replace(/\.+$/, ""));
  }

  /** What is no longer with its first holder. */
  get passed(): string[] {
    const key = this.machine.key(KEY);
    const hasKey = key?.owner === "s1" && key.ownerIncarnation === 1;
    return [...(this.lockHolders.join() === "holder" ? [] : ["lock"]), ...(hasKey ? [] : ["key"])];
  }

  get removal(): v1.IRemoveKeys {
    return { keys: [{ key: KEY, epoch: this.epoch, version: this.machine.key(KEY)?.version ?? 0 }] };
  }

  loseHistory(more: v1.IBeginAnew): void {
    this.index += REVISIONS_PASSED;
    const members = [{ raftId: 1, name: "n1" }];
    this.ok({ beginAnew: { clusterId: "c", uid: "a".repeat(32), level: NEWEST_LEVEL, members, ...more } });
    this.restart();
    this.ok({ advanceTime: { wallMs: DATE_MS } });
  }
}

/** Bodies that name the holder and the owner in every field that a command has for that, with each flag but `now` set or not. */
function aimed(world: Held, name: string): v1.ICommand[] {
  const { id, token, changedRevision } = world.machine.lockClaim(guid("holder")) ?? assert.fail();
  const { epoch } = world;
  const flags = {
    force: true,
    drop: true,
    draining: true,
    cordoned: true,
    whenIdle: true,
    endsOrphans: true,
  };
  return ["s1", "s2"].flatMap((node) =>
    [{}, flags].map((set) => {
      const body = {
        ...{ id, handleId: id, processId: guid("process"), name: "job", token, changedRevision },
        ...{ ...by(node), incarnation: 1, epoch, expectEpoch: epoch, cause: "test", reason: "test", ...set },
        claim: acquire("third").acquireLock.claim,
        keys: name === "removeKeys" ? world.removal.keys : [KEY],
        ...(name === "registerNode" && {
          node: server({ name: node, incarnation: 2 }),
          afterPredecessor: true,
        }),
        ...(name === "endOperation" && { id: "op" }),
      };
      return { [name]: body };
    }),
  );
}

/** The commands that end a holding without `now`, and why they may. */
const PASSES: Partial<Record<CommandName, string>> = {
  // The holder has let go.
  releaseLock: "lock",
  releaseKey: "key",
  handOverKey: "key",
  // It is known to be dead, or its lease has run out.
  endLockProcess: "lock",
  nodeDown: "key",
  // The leader has timed it.
  expireLockClaim: "lock",
};

describe("a named lock or a key passes on", () => {
  it("by no command of the table but those that prove a release, a death or a timeout", () => {
    const names = Object.keys(v1.Command.prototype).filter((name) => name in COMMANDS);
    assert.deepEqual(names.toSorted(), Object.keys(COMMANDS).toSorted());
    const passes: Record<string, string> = {};
    for (const name of names)
      for (const i of aimed(new Held(), name).keys()) {
        const world = new Held();
        world.run(aimed(world, name)[i] ?? {});
        if (world.passed.length > 0) passes[name] = world.passed.join();
      }
    assert.deepEqual(passes, PASSES);
  });

  it("after a close once the holder has let go, and at once with now and a reason", () => {
    const forceClose = { handleId: guid("holder") };
    const world = new Held();
    assert.equal(world.ok({ forceClose }).namedLock?.revoked, true);
    world.refused(acquire("holder"), ErrorCode.PRECONDITION_FAILED);
    world.refused({ forceClose: { ...forceClose, now: true, reason: " " } }, ErrorCode.INVALID_ARGUMENT);
    assert.deepEqual(world.lockHolders, ["holder"]);
    world.ok({ forceClose: { ...forceClose, now: true, reason: "its host is off" } });
    assert.deepEqual(world.lockHolders, ["waiter"]);
  });

  it("after a removal once the owner has let go, unless the key has changed or the operator has given up", () => {
    const meanwhile = {
      nothing: (world: Held) => world.restart(),
      store: (world: Held) => world.ok({ storeKey: { ...by("s1"), epoch: world.epoch } }),
      time: (world: Held) => world.pass(limits.keyRemovalMs + 1),
    };
    const owners = Object.values(meanwhile).map((happen) => {
      const world = new Held();
      assert.deepEqual(world.ok({ removeKeys: world.removal }).takeover?.asked, [KEY]);
      assert.deepEqual([world.eventsOf("key-recalled")[0]?.node, world.passed], ["s1", []]);
      happen(world);
      world.ok({ handOverKey: { ...by("s1"), epoch: world.epoch } });
      return world.machine.key(KEY)?.owner;
    });
    assert.deepEqual(owners, [undefined, "s2", "s2"]);
  });

  it("from an owner that cannot be asked only with now and a reason", () => {
    const world = new Held();
    world.register("s1", 2, server({ handsOverKeys: false }));
    assert.deepEqual(world.ok({ removeKeys: world.removal }).takeover?.unaskable, [KEY]);
    world.refused({ removeKeys: { ...world.removal, now: true } }, ErrorCode.INVALID_ARGUMENT);
    assert.equal(world.ok({ removeKeys: { ...world.removal, now: true, reason: "gone" } }).takeover?.keys, 1);
  });

  it("at cluster version 14 as it did in that release", () => {
    const world = new Held(14);
    world.ok({ forceClose: { handleId: guid("holder") } });
    world.ok({ removeKeys: world.removal });
    assert.deepEqual(world.passed, ["lock", "key"]);
  });
});

describe("a cluster that has lost history", () => {
  const registration = (incarnation: number, seenRevision = 0) => ({
    registerNode: { node: server({ name: "s3", incarnation }), seenRevision },
  });

  for (const [how, more] of Object.entries({
    restore: { fromSnapshot: true },
    recovery: { wallMs: DATE_MS },
  }))
    it(`by a ${how} ends all holdings, and grants nothing until they have run out`, () => {
      const world = new Held();
      world.loseHistory(more);
      world.register("n1", 2);
      assert.deepEqual([world.lockHolders, world.machine.node("s1")?.status], [[], v1.NodeStatus.NODE_DOWN]);
      world.ok(acquire("next"));
      world.refused(acquire("trying", { name: "other" }, { waits: false }), ErrorCode.LOCK_NOT_GRANTED);
      world.pass(limits.serverLeaseMsMax - 1);
      world.refused(registration(1), ErrorCode.NOT_READY);
      world.pass(1);
      world.refused(registration(1, 1), ErrorCode.STALE_EPOCH);
      world.ok(registration(1));
      assert.equal(world.machine.key(KEY)?.owner, "s3", "the orphan's timeout has not run meanwhile");
      assert.match(
        grantWaitConditions(world.machine, world.nowMs)[0]?.text ?? "",
        /grants no locks for 4 min 0 s more$/,
      );
      world.pass(limits.handleTimeoutMsMax - limits.serverLeaseMsMax - 1);
      assert.deepEqual(world.lockHolders, []);
      world.pass(1);
      assert.deepEqual([world.lockHolders, grantWaitConditions(world.machine, world.nowMs)], [["next"], []]);
    });

  it("grants at once when an operator says now, with a reason", () => {
    const world = new Held();
    world.loseHistory({ fromSnapshot: true });
    world.ok(acquire("next"));
    world.refused({ resumeGrants: { reason: "all have stopped" } }, ErrorCode.PRECONDITION_FAILED);
    world.refused({ resumeGrants: { now: true } }, ErrorCode.INVALID_ARGUMENT);
    const resumeGrants = { now: true, reason: "all have stopped" };
    world.ok({ resumeGrants });
    world.ok(registration(1));
    assert.deepEqual(world.lockHolders, ["next"]);
    world.refused({ resumeGrants }, ErrorCode.NO_CHANGE);
  });

  it("does not wait as a copy beside the original", () => {
    const world = new Held();
    world.loseHistory({ fromSnapshot: true, beside: true });
    assert.ok(world.ok(acquire("next", { name: "other" })).namedLock?.token);
  });
});

describe("a cluster that is founded again", () => {
  it("has greater tokens and epochs than the former one", () => {
    const [first = [], second = []] = [DATE_MS, DATE_MS + 1_000].map((wallMs) => {
      const world = new World({ nodes: [] });
      world.ok({ raiseLevel: { level: NEWEST_LEVEL, clusterUid: "0".repeat(32), wallMs } });
      world.register("s1", 1, server());
      return [world.ok(acquire("a")).namedLock?.token ?? 0, world.ok({ claimKey: by("s1") }).key?.epoch ?? 0];
    });
    assert.deepEqual(
      second.map((token, i) => token - (first[i] ?? 0)),
      [1_000_000, 1_000_000],
    );
  });
});

describe("a group that the state knows", () => {
  it("keeps outsiders from its names, used or not, and takes from nobody what they had", () => {
    const world = new Held(14);
    world.register("m1", 1, server({ labels: { group: "mail" } }));
    const claim = (key: string) => ({ claimKey: { ...by("m1"), key, outsider: true } });
    world.ok(claim("g/early"));
    world.ok(acquire("early", { name: "g/leader" }, { outsider: true }));
    world.ok({ raiseLevel: { level: NEWEST_LEVEL } });
    world.ok({ noteGroup: { name: "seen" } });
    world.restart();
    world.ok(claim("g/early"));
    assert.deepEqual(world.lockHolders, ["holder", "early"]);
    const [used, unused] = [KEY, "g/unused"].map(
      (key) => world.refused(claim(key), ErrorCode.PERMISSION_DENIED).error,
    );
    assert.deepEqual(used, unused);
    world.refused(acquire("late", { name: "seen/leader" }, { outsider: true }), ErrorCode.PERMISSION_DENIED);
    world.ok(acquire("free", { name: "unseen/leader" }, { outsider: true }));
  });
});
