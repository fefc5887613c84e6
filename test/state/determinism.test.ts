import assert from "node:assert/strict";
import fc from "fast-check";
import { createStateMachine } from "../../src/state/index.js";
import { takeoverSlice } from "../../src/state/steps/takeover.js";
import { wholeCommand } from "../../src/wire/decoded.js";
import { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { asIndexed } from "./harness.js";
import { programs } from "./programs.js";

/** SEED and RUNS replay and lengthen. */
const seed = seedOr(20_261_122);
const numRuns = Number(process.env["RUNS"] ?? 150);

// The second time with takeovers cut in pieces, which takes hundreds of sessions otherwise.
for (const sessionsPerEntry of [takeoverSlice.sessions, 1])
  describe(`state on two members (SEED=${seed}, ${sessionsPerEntry} sessions an entry)`, function () {
    const usual = takeoverSlice.sessions;
    before(() => (takeoverSlice.sessions = sessionsPerEntry));
    after(() => (takeoverSlice.sessions = usual));
    this.timeout(600_000);

    it("determinism: equal commands give equal results, events, records and digests on a member that restarts", () => {
      fc.assert(
        fc.property(programs(), (commands) => {
          const [one, two] = [createStateMachine(), createStateMachine()];
          let other = two;
          const disk = new Map<string, Uint8Array>();
          commands.forEach((command, i) => {
            const context = { index: i + 1, clusterTimeMs: 1_000 + i * 700 };
            const first = asIndexed(() => one.apply(wholeCommand(command), context));
            const second = other.apply(wholeCommand(command), context);
            assert.deepEqual(bytes(first), bytes(second), `command ${i}`);
            if (one.digest() !== other.digest()) {
              assert.deepEqual(dump(one), dump(other), `records after command ${i}`);
              assert.fail(`digests differ after command ${i}, the records do not`);
            }
            for (const { key, value } of other.takeDirty()) {
              const id = Buffer.from(key).toString("latin1");
              if (value === null) disk.delete(id);
              else disk.set(id, value);
            }
            if (i % 7 === 0) {
              other = createStateMachine();
              const sorted = [...disk].sort(([a], [b]) => (a < b ? -1 : 1));
              other.load(sorted.map(([key, value]) => ({ key: Buffer.from(key, "latin1"), value })));
              other.finishLoad();
            }
            assert.deepEqual(dueOf(one, context.clusterTimeMs), dueOf(other, context.clusterTimeMs));
          });
        }),
        { seed, numRuns },
      );
    });
  });

function bytes(applied: { result: v1.ICommandResult; events: readonly v1.IEvent[] }): string[] {
  return [
    Buffer.from(v1.CommandResult.encode(applied.result).finish()).toString("hex"),
    ...applied.events.map((event) => Buffer.from(v1.Event.encode(event).finish()).toString("hex")),
  ];
}

/** Everything that a view shows, to find a difference by. */
function dump(machine: ReturnType<typeof createStateMachine>): unknown {
  const all = (records: Iterable<object>) => [...records].map((record) => JSON.stringify(record)).sort();
  return {
    cluster: JSON.stringify(machine.cluster()),
    sessions: all(machine.sessions()),
    handles: all(machine.handles()),
    leases: all(machine.leases()),
    effects: all(machine.effects()),
    pending: all(machine.pending()),
    failovers: all(machine.failovers()),
  };
}

function dueOf(machine: ReturnType<typeof createStateMachine>, nowMs: number): string[] {
  return machine
    .due(nowMs, 1000)
    .map((command) => Buffer.from(v1.Command.encode(command).finish()).toString("hex"))
    .sort();
}
