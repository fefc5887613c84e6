import assert from "node:assert/strict";
import { createStateMachine, NEWEST_LEVEL } from "../../src/state/index.js";
import { wholeCommand } from "../../src/wire/decoded.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { guid, World } from "./harness.js";

const OLD = "0".repeat(32);
const NEW = "1".repeat(32);
const MEMBERS = [{ raftId: 7, name: "m7", incarnation: 1, grpcAddress: "m7:1" }];
/** What the first leader of a restored cluster commits. */
const DATE = { advanceTime: { wallMs: Date.UTC(2027, 0, 1) } };
const recovered = (more: Partial<v1.IBeginAnew> = {}) => ({
  beginAnew: { clusterId: "second", uid: NEW, level: NEWEST_LEVEL, members: MEMBERS, ...more },
});

/** A client at n1 with a locked handle, and a file server with a key. */
function busy() {
  const world = new World();
  world.ok({ raiseLevel: { level: 2, clusterUid: OLD } });
  world.ok({ setMember: { member: { raftId: 1, name: "n1", incarnation: 1 } } });
  const alice = world.client("alice");
  world.connect(alice);
  const handle = world.opened(alice, { guid: "create" });
  assert.equal(world.lock(alice, handle, 0, 10).error, undefined);
  world.ok({ registerNode: { node: { name: "smb", incarnation: 4, foreign: true } } });
  world.ok({ claimKey: { key: "k", node: "smb", nodeIncarnation: 4, state: guid("state") } });
  return { world, alice, handle };
}

describe("a state that begins anew", () => {
  it("is another cluster with other members, and knows whose it was", () => {
    const { world } = busy();
    world.ok(recovered());
    world.restart();
    const { clusterId, uid, formerUids, level } = world.machine.cluster();
    assert.deepEqual([clusterId, uid, formerUids, level], ["second", NEW, [OLD], NEWEST_LEVEL]);
    assert.deepEqual(
      [...world.machine.members()].map(({ name }) => name),
      ["m7"],
    );
    assert.equal(world.machine.node("n1")?.status, v1.NodeStatus.NODE_UP, "the one that is left may go on");
  });

  it("from a snapshot, keeps sessions, handles, locks and keys for those who come back", () => {
    const { world, alice, handle } = busy();
    const epochs = { session: world.session(alice).epoch ?? 0, key: world.machine.key("k")?.epoch ?? 0 };
    world.ok(recovered({ fromSnapshot: true }));
    assert.equal(world.machine.node("n1")?.status, v1.NodeStatus.NODE_DOWN);
    world.ok(DATE);
    world.register("m7", 1);
    world.connect(alice, "m7");
    assert.equal(world.reconnect(alice, handle).error, undefined);
    assert.equal(world.machine.handle(handle.id ?? guid(""))?.locks?.length, 1);
    assert.ok((world.session(alice).epoch ?? 0) > epochs.session + 1000);
    world.ok({ resumeGrants: { now: true, reason: "test" } });
    world.ok({ registerNode: { node: { name: "smb", incarnation: 5, foreign: true } } });
    const key = world.machine.key("k");
    assert.deepEqual([key?.owner, key?.state], ["smb", guid("state")]);
    assert.ok((key?.epoch ?? 0) > epochs.key + 1000);
  });

  it("from a snapshot, resolves nothing that was half done then: its caller is told that nobody knows", () => {
    const { world, alice, handle } = busy();
    const request = { slot: 1, sequence: 1 };
    const append = () => ({
      beginEffect: {
        fence: world.fence(alice),
        request,
        effect: { kind: v1.EffectKind.EFFECT_APPEND, handleId: handle.id ?? null, offset: 0, length: 5 },
      },
    });
    assert.equal(world.run(append()).effect?.status, v1.EffectResult.Status.PERFORM);
    world.ok(recovered({ fromSnapshot: true }));
    assert.deepEqual([...world.machine.effects()], []);
    world.ok(DATE);
    world.register("m7", 1);
    world.connect(alice, "m7");
    assert.equal(world.reconnect(alice, handle).error, undefined);
    assert.equal(world.run(append()).error?.code, ErrorCode.OUTCOME_UNKNOWN);
  });

  it("beside the cluster that it came from, leaves that one its shares", () => {
    const { world } = busy();
    world.ok({ defineShare: { share: { name: "ca", uid: OLD }, replaces: "" } });
    world.ok(recovered({ beside: true }));
    const { formerUids, shares } = world.machine.cluster();
    assert.deepEqual([formerUids, shares?.find(({ name }) => name === "ca")?.uid], [[], ""]);
  });

  it("has to have been a cluster, and needs an id", () => {
    const { result } = createStateMachine().apply(wholeCommand(recovered()), { index: 1, clusterTimeMs: 1 });
    assert.equal(result.error?.code, ErrorCode.NOT_READY);
    assert.equal(busy().world.run(recovered({ uid: "x" })).error?.code, ErrorCode.INVALID_ARGUMENT);
  });
});
