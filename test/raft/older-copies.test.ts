import assert from "node:assert/strict";
import fc from "fast-check";
import {
  COMMIT_WITHIN_LOG,
  COMMITTED_HERE_ALONE,
  COMMITTED_UNKNOWN_TO_LEADER,
  InvariantError,
} from "../../src/raft/index.js";
import type { Member } from "../../src/raft/member.js";
import { bytes, Cluster, type TestNode } from "./support/cluster.js";
import { check } from "./support/property.js";

const PROOFS: readonly string[] = [COMMIT_WITHIN_LOG, COMMITTED_HERE_ALONE, COMMITTED_UNKNOWN_TO_LEADER];

/** The disk of a member, as a snapshot of the machine keeps it. */
function copyOf(node: TestNode): () => void {
  const kept = { ...node.durable() };
  return () => {
    node.hardState = kept.hardState;
    node.log = kept.entries.slice();
    node.appliedIndex = kept.appliedIndex;
    node.applied = node.applied.slice(0, kept.appliedIndex);
    node.restart();
  };
}

/** Lets a member lead that may: the others have stopped believing in their leader. */
function lead(cluster: Cluster, id: number): void {
  if (cluster.node(id).core.role === "leader") return;
  for (const node of cluster.nodes.values()) node.member.forgetLeader();
  cluster.elect(id);
}

function write(cluster: Cluster, leader: number, count: number): void {
  lead(cluster, leader);
  for (let i = 0; i < count; i++) cluster.node(leader).member.propose([bytes(`${leader} ${i}`)]);
  cluster.settle();
}

/** Runs until members end or nothing moves any more; answers who ended, with the proof. */
function runOn(cluster: Cluster, ticks: number): Map<number, string> {
  const ended = new Map<number, string>();
  for (const [id, node] of cluster.nodes) {
    const { member } = node;
    const step = member.step.bind(member);
    node.member = Object.assign(member, {
      step(message: Parameters<Member["step"]>[0]) {
        if (ended.has(id)) return;
        try {
          step(message);
        } catch (error) {
          if (!(error instanceof InvariantError)) throw error;
          ended.set(id, error.invariant);
        }
      },
    });
  }
  const gone = cluster.drop;
  cluster.drop = (message) => gone(message) || ended.has(message.from) || ended.has(message.to);
  for (let i = 0; i < ticks; i++)
    cluster.tick(
      1,
      [...cluster.nodes.keys()].filter((id) => !ended.has(id)),
    );
  return ended;
}

describe("older copies of the disks of a majority", () => {
  it("end with a proof, on the side that has committed less, or catch up; nobody waits for ever", () => {
    const small = fc.integer({ min: 0, max: 6 });
    const plan = fc.record({
      kept: small,
      lost: small,
      moves: small,
      rewritten: small,
      leader: fc.constantFrom(2, 3),
    });
    const seen = new Set<string>();
    check(
      fc.property(plan, ({ kept, lost, moves, rewritten, leader }) => {
        const cluster = new Cluster([1, 2, 3]);
        write(cluster, 1, kept);
        cluster.tick(3);
        const put = [copyOf(cluster.node(2)), copyOf(cluster.node(3))];
        for (let i = 0; i < moves; i++) lead(cluster, 1 + ((i + 1) % 3));
        write(cluster, 1, lost);
        cluster.tick(3);
        for (const back of put) back();
        cluster.node(1).restart();
        // The first is away while the others go on from their older copies.
        cluster.drop = (message) => message.from === 1 || message.to === 1;
        write(cluster, leader, rewritten);
        cluster.tick(3, [2, 3]);
        const before = [1, 2, 3].map((id) => cluster.node(id).core.log.committed);
        cluster.drop = () => false;
        const ended = runOn(cluster, 200);
        for (const [id, proof] of ended) {
          assert.ok(PROOFS.includes(proof), `${id}: ${proof}`);
          const most = Math.max(...before);
          const own = before[id - 1] as number;
          assert.ok(own <= most, `${id} had committed ${own} of ${most}`);
          seen.add(proof);
        }
        const left = [1, 2, 3].filter((id) => !ended.has(id)).map((id) => cluster.node(id).core);
        if (left.length < 2) return;
        const ends = new Set(left.map(({ log }) => `${log.committed} ${log.lastTerm}`));
        assert.equal(
          ends.size,
          1,
          `they do not agree: ${[...ends].join(", ")}; ${JSON.stringify([...ended])}`,
        );
        seen.add("agreed");
      }),
    );
    assert.ok(seen.has(COMMITTED_UNKNOWN_TO_LEADER) && seen.has("agreed"), [...seen].join());
  });
});
