import assert from "node:assert/strict";
import type { PersistBatch } from "../../src/raft/index.js";
import { persist } from "../../src/replica/turn.js";
import { bareMember } from "./bare-member.js";

const batch = (seq: number, mustSync = true): PersistBatch => ({
  seq,
  hardState: null,
  entries: [],
  snapshot: null,
  mustSync,
  after: [],
});

/** A leader whose disk answers when the test says so. */
function start() {
  const written: number[] = [];
  const durable: number[] = [];
  const dones: ((error: Error | null) => void)[] = [];
  const member = bareMember({
    runtime: {
      scheduler: { after: () => assert.fail("nothing waits"), soon: () => assert.fail("nothing waits") },
    },
    raft: { persisted: (seq) => void durable.push(seq), hasEffects: () => false },
    storage: {
      persist: ({ seq }, done) => {
        written.push(seq);
        dones.push(done);
      },
    },
  });
  member.role = { isLeader: true, term: 1, leaderId: 1, ready: true };
  return {
    write: (one: PersistBatch) => persist(member, one),
    written,
    durable,
    dones,
  };
}

describe("batches for the disk", () => {
  it("go there at once, unless they need no sync", () => {
    const { write, written } = start();
    write(batch(1));
    write(batch(2, false));
    write(batch(3));
    assert.deepEqual(written, [1, 3]);
  });

  it("are durable in order: one without a sync waits for those before it", () => {
    const { write, durable, dones } = start();
    write(batch(1));
    write(batch(2, false));
    write(batch(3));
    dones[1]?.(null);
    assert.deepEqual(durable, []);
    dones[0]?.(null);
    assert.deepEqual(durable, [1, 2, 3]);
  });
});
