import assert from "node:assert/strict";
import { EventRing } from "../../src/admin-server/event-ring.js";
import { NodeNotes } from "../../src/admin-server/node-notes.js";
import type { LeaderInfo, ReplicaStatus } from "../../src/replica/api.js";
import { type KeptEvent, NOTABLE_KINDS } from "../../src/wire/notable-events.js";
import { TestTime } from "../filenode/world.js";
import { type Condition, condition } from "../../src/wire/conditions.js";

/** A node whose parts a test moves by hand. */
class Scene {
  readonly time = new TestTime();
  readonly ring = new EventRing(100);
  leaseMs: number | undefined = undefined;
  withheld = "";
  full = false;
  clusterTimeMs = 70;
  problems: Condition[] = [];
  private listeners: (() => void)[] = [];
  private info: LeaderInfo = { leaderId: 0, term: 0, isLeader: false, ready: false };
  readonly notes = new NodeNotes({
    node: "n1",
    replica: {
      appliedIndex: 5,
      clusterTimeMs: () => this.clusterTimeMs,
      leader: () => this.info,
      status: () => ({ lastElectionCause: "n2 was silent" }) as ReplicaStatus,
      onRoleChange: (listener) => {
        const wake = () => listener(this.info);
        this.listeners.push(wake);
        return () => (this.listeners = this.listeners.filter((each) => each !== wake));
      },
    },
    scheduler: this.time.runtime(1).scheduler,
    ring: this.ring,
    nameOf: (id) => `n${id}`,
    leaseLeftMs: () => this.leaseMs,
    withheld: () => this.withheld,
    diskFull: () => this.full,
    conditions: () => this.problems,
  });

  leads(leaderId: number, term: number): void {
    this.info = { leaderId, term, isLeader: leaderId === 1, ready: false };
    for (const listener of this.listeners) listener();
  }

  look(): string[] {
    const before = this.ring.from(0).events.length;
    for (let i = 0; i < 4; i++) this.time.advance(250);
    return this.told(before);
  }

  told(from = 0): string[] {
    return this.ring
      .from(0)
      .events.slice(from)
      .map(({ kind, text }) => `${kind}: ${text}`);
  }
}

describe("what a node notes by itself", () => {
  it("tells who leads, that nobody does, and why it was elected itself", () => {
    const scene = new Scene();
    scene.leads(0, 1);
    scene.leads(2, 2);
    scene.leads(2, 2);
    scene.leads(0, 3);
    scene.leads(1, 4);
    assert.deepEqual(scene.told(), [
      "leader-changed: n2 leads in term 2",
      "leader-lost: no leader is known to this node in term 3",
      "leader-changed: n1 leads in term 4",
      "leader-elected: elected in term 4: n2 was silent",
    ]);
    const [first] = scene.ring.from(0).events;
    assert.deepEqual(
      [first?.node, first?.seenBy, first?.revision, first?.clusterTimeMs],
      ["n1", "n1", 5, 70],
    );
    scene.notes.stop();
    scene.leads(3, 9);
    assert.equal(scene.told().length, 4);
  });

  it("keeps its events in order when it steps down and its cluster time falls back", () => {
    const scene = new Scene();
    scene.leads(1, 1);
    scene.clusterTimeMs = 20;
    scene.leads(0, 1);
    const times = scene.ring.from(0).events.map(({ clusterTimeMs }) => clusterTimeMs);
    assert.deepEqual(times, [70, 70, 70]);
  });

  it("tells a lease that is held, lost and held again, and why", () => {
    const scene = new Scene();
    assert.deepEqual(scene.look(), []);
    scene.leaseMs = Number.NEGATIVE_INFINITY;
    assert.deepEqual(scene.look(), [], "it was never held");
    scene.leaseMs = 900;
    assert.deepEqual(scene.look(), ["lease-held: the node lease is held: files are served"]);
    assert.deepEqual(scene.look(), []);
    [scene.leaseMs, scene.withheld] = [0, "a share does not answer"];
    assert.deepEqual(scene.look(), [
      "lease-lost: the node lease has expired: no files are served; a share does not answer",
    ]);
  });

  it("tells a full disk and its end, and other problems once each, whatever their figures do", () => {
    const scene = new Scene();
    scene.full = true;
    scene.problems = [condition("DATA_DISK_STALLED", "a disk write has been pending for 1200 ms")];
    assert.match(
      scene.look().join("; "),
      /^disk-full: .*; problem: a disk write has been pending for 1200 ms$/,
    );
    scene.problems = [condition("DATA_DISK_STALLED", "a disk write has been pending for 2400 ms")];
    assert.deepEqual(scene.look(), []);
    scene.full = false;
    scene.problems = [];
    assert.match(
      scene.look().join("; "),
      /^disk-has-room: .*; problem-over: resolved: a disk write has been pending for 2400 ms$/,
    );
  });

  it("tells conditions apart by code and subject, also where their texts differ only in a digit", () => {
    const scene = new Scene();
    const broken = (peer: string) =>
      condition("LINK_BROKEN", `the link from ${peer} is broken`, `node/${peer}`);
    scene.problems = [broken("n2")];
    scene.look();
    scene.problems = [broken("n3")];
    assert.deepEqual(scene.look(), [
      "problem-over: resolved: the link from n2 is broken",
      "problem: the link from n3 is broken",
    ]);
    const last: KeptEvent | undefined = scene.ring.from(0).events.at(-1);
    assert.deepEqual([last?.code, last?.subject], ["LINK_BROKEN", "node/n3"]);
  });

  it("raises no alarm about what every start has, until that has lasted ten seconds", () => {
    const scene = new Scene();
    scene.problems = [condition("SHARE_CHECKING", "checking share demo")];
    for (let second = 1; second < 10; second++) assert.deepEqual(scene.look(), []);
    assert.deepEqual(scene.look(), ["problem: checking share demo"]);
  });

  it("does not tell what is over in a moment", () => {
    const scene = new Scene();
    scene.problems = [condition("NOT_SERVING", "a share does not answer")];
    scene.time.advance(250);
    scene.problems = [];
    assert.deepEqual(scene.look(), []);
  });

  it("notes only kinds that are kept long", () => {
    const scene = new Scene();
    scene.leads(1, 1);
    [scene.leaseMs, scene.full, scene.problems] = [
      1,
      true,
      [condition("NOT_SERVING", "x"), condition("SHARE_FULL", "y"), condition("STORAGE_COLOCATED", "z")],
    ];
    scene.look();
    [scene.leaseMs, scene.full, scene.problems] = [0, false, []];
    scene.leads(0, 2);
    scene.look();
    const kinds = scene.ring.from(0).events.map(({ kind }) => kind ?? "");
    assert.equal(kinds.length, 13);
    assert.deepEqual(
      kinds.filter((kind) => !NOTABLE_KINDS.includes(kind)),
      [],
    );
  });
});
