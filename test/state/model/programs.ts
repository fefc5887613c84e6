import assert from "node:assert/strict";
import fc from "fast-check";
import { v1 } from "../../../src/wire/index.js";
import type { BugName } from "../../mutants/all.js";
import { planted } from "../../mutants/planted.js";
import type * as Harness from "../harness.js";
import { isParked, World } from "../harness.js";
import { seedOr } from "../../soak.js";
import type { ModelLease } from "./lease-book.js";

/** What a model says of a call: it waits, it is done, or the code with which it is rejected. */
export type Response = "wait" | "done" | v1.ErrorCode;

/** A step at a range of one of the client's handles. */
export interface LockStep {
  readonly op: "lock" | "unlock";
  readonly client: number;
  readonly pick: number;
  readonly offset: number;
  readonly length: number;
  readonly exclusive: boolean;
}

/** Fails unless the machine's result is what the model says. */
export function sameResponse(response: Response, result: v1.ICommandResult): void {
  const { ErrorCode } = v1;
  const machine = result.error ? ErrorCode[result.error.code ?? 0] : isParked(result) ? "wait" : "done";
  assert.equal(
    machine,
    typeof response === "number" ? ErrorCode[response] : response,
    result.error?.message ?? "",
  );
}

/** Fails unless the machine's record of a lease is what the model knows of it; no record: one without rights. */
export function sameLease(lease: ModelLease, record: v1.ILeaseRecord | undefined): void {
  const { breaking } = lease;
  assert.deepEqual(
    {
      state: record?.state ?? 0,
      epoch: record?.epoch ?? 0,
      breaking: record?.breaking ?? false,
      stored: record?.stored ?? false,
      required: record?.breakToRequired ?? 0,
    },
    {
      state: lease.state,
      epoch: lease.epoch,
      breaking: breaking !== null,
      stored: breaking?.stored ?? false,
      required: breaking?.required ?? 0,
    },
    `${lease.key} on ${lease.path}`,
  );
}

/** The share mode of three bits: read, write, delete. */
export function shareModeOf(share: number): v1.IShareMode {
  return { read: (share & 1) !== 0, write: (share & 2) !== 0, delete: (share & 4) !== 0 };
}

/** The name of a client's lease key on a file; key 0 is none. */
export function leaseKeyOf({ client, path, key }: { client: number; path: number; key: number }): string {
  return key === 0 ? "" : `k${client}${path}${key}`;
}

/** A node that was killed starts again. */
export function startAgain(world: World, node: string): void {
  world.register(node, (world.machine.node(node)?.incarnation ?? 0) + 1);
}

/** A model beside the machine: takes one step in both, and fails where they do not agree afterwards. */
export interface Sides<Step> {
  step(step: Step): void;
  check(): void;
}

/** Random programs of a model. */
export interface Programs<Step> {
  readonly title: string;
  readonly text: string;
  readonly step: fc.Arbitrary<Step>;
  /** How many programs, unless RUNS says otherwise. */
  readonly runs: number;
  /** `Machine`: the world of the state machine, which may have a planted bug. */
  sides(Machine: typeof World): Sides<Step>;
  /** Planted bugs that have to be noticed within `runs` programs; `shrink`: their program is made small first. */
  readonly notices?: {
    readonly bugs: readonly BugName[];
    readonly runs: number;
    readonly shrink: boolean;
  };
}

const SEED_IN_CI = 20_261_122;

/** The tests of a model: SEED and RUNS replay and lengthen, REPORT prints which program noticed a planted bug. */
export function describePrograms<Step>(programs: Programs<Step>): void {
  const seed = seedOr(SEED_IN_CI);
  const numRuns = Number(process.env["RUNS"] ?? programs.runs);
  const program = (Machine: typeof World) =>
    fc.property(fc.array(programs.step, { minLength: 10, maxLength: 80 }), (steps) => {
      const sides = programs.sides(Machine);
      for (const step of steps) {
        sides.step(step);
        sides.check();
      }
    });

  describe(`${programs.title} (SEED=${seed})`, function () {
    this.timeout(600_000);

    it(programs.text, () => {
      fc.assert(program(World), { seed, numRuns });
    });

    if (programs.notices === undefined) return;
    const { bugs, runs, shrink } = programs.notices;
    describe("notices", () => {
      for (const name of bugs)
        it(name, async () => {
          const wrong = await planted<typeof Harness>(name, import.meta.resolve("../harness.js"));
          // The seed is fixed, because another may miss the bug.
          const found = fc.check(program(wrong.World), {
            seed: SEED_IN_CI,
            numRuns: runs,
            endOnFailure: !shrink,
          });
          assert.ok(found.failed, `not within ${runs} programs`);
          if (process.env["REPORT"])
            console.log(`${name}: program ${found.numRuns}, ${found.numShrinks} shrinks`);
        });
    });
  });
}
