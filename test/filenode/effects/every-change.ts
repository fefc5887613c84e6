import assert from "node:assert/strict";
import { cleanLeftovers } from "../../../src/filenode/effects/index.js";
import { KnownWorkspaces } from "../../../src/filenode/effects/workspace.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { type MemoryOperation, MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { ensureEffectsDirectory } from "../../../src/vfs/names.js";
import { wayOf } from "./by-temporary-names.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { type ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { withRealms } from "../realms.js";
import { seedOr } from "../../soak.js";
import { build, checkOnce, hiddenNames, type Operation } from "./operations.js";

const READS: ReadonlySet<MemoryOperation> = new Set(["stat", "open", "read", "list"]);

class Dead extends Error {}

/** A node's mount of the share; the node dies right after its `life`-th change there, and changes nothing any more. */
function mortal(share: MemoryShare, node: string, life: number): MemoryVfs {
  let left = life;
  return new MemoryVfs(share, node, (operation, path, phase) => {
    if (READS.has(operation)) return;
    if (phase === "before" && left === 0) throw new Dead(`${node} is dead`);
    if (phase === "after" && --left === 0) throw new Dead(`${operation} ${path}`);
  });
}

/** When the power fails too. What a dead process wrote is in the kernel otherwise, unsynced, for everybody to see. */
interface Cuts {
  readonly name: string;
  readonly atDeaths: boolean;
  /** Once all is recorded as done. */
  readonly atEnd: boolean;
  readonly seeds: number;
}

const CUTS: readonly Cuts[] = [
  { name: "the power stays", atDeaths: false, atEnd: false, seeds: 1 },
  { name: "the power fails with each", atDeaths: true, atEnd: false, seeds: 8 },
  { name: "the power fails when it is over", atDeaths: false, atEnd: true, seeds: 8 },
];

/** How far one node came: dead at this change, or null; `outcome`: what it could record, undefined: nothing. */
interface Outcome {
  readonly died: string | null;
  readonly outcome?: ErrorCode | null;
}

/** Runs the effect, records its outcome and cleans up, as a node does; dies wherever its mount says. */
async function work(
  vfs: MemoryVfs,
  record: v1.IEffectRecord,
  inPlace: boolean,
  known: KnownWorkspaces | undefined,
  run: () => Promise<unknown>,
): Promise<Outcome> {
  let outcome: ErrorCode | null | undefined;
  try {
    outcome = await run().then(
      () => null,
      (error: unknown) => {
        if (error instanceof HoldfastError) return error.code;
        throw error;
      },
    );
    await wayOf(inPlace).cleanEffect(vfs, record.id ?? 0, record, known);
    return { died: null, outcome };
  } catch (error) {
    if (!(error instanceof Dead)) throw error;
    return outcome === undefined ? { died: error.message } : { died: error.message, outcome };
  }
}

/** The first node dies after its `first`-th change, the second after its `second`-th, the third ends it. */
async function threeNodes(
  operation: Operation,
  first: number,
  second: number,
  cuts: Cuts,
  random: Prng,
  hasNodeDirectories: boolean,
): Promise<{ readonly firstDied: boolean; readonly secondDied: boolean }> {
  const share = new MemoryShare(() => 1_700_000_000_000);
  const mount = (life: number, node: string) => withRealms(mortal(share, node, life));
  const builder = mount(Number.POSITIVE_INFINITY, "n0");
  await build(builder, operation.before);
  const record = { ...(await operation.record(builder)), id: 7 };
  const data = operation.data === undefined ? undefined : new TextEncoder().encode(operation.data);
  const knownAt = async (node: string) => {
    if (!hasNodeDirectories) return undefined;
    const home = `.holdfast/node-${node}`;
    await ensureEffectsDirectory(builder);
    await builder.makeDirectory(home);
    await builder.syncDirectory(".holdfast");
    return Object.assign(new KnownWorkspaces(), { home });
  };
  const known = { n1: await knownAt("n1"), n2: await knownAt("n2"), n3: await knownAt("n3") };

  const one = mount(first, "n1");
  const [byFirst, byHeirs] = [operation.inPlace === "all", operation.inPlace !== undefined];
  const inherit = (vfs: MemoryVfs, node: "n2" | "n3") =>
    work(vfs, record, byHeirs, known[node], () =>
      wayOf(byHeirs).performEffect(vfs, record, undefined, "resolve", known[node]),
    );
  let outcome = await work(one, record, byFirst, known.n1, () =>
    wayOf(byFirst).performEffect(one, record, data, "first", known.n1),
  );
  const firstDied = outcome.died;
  if (outcome.died !== null && cuts.atDeaths) share.powerCut(random);
  let secondDied: string | null = null;
  if (outcome.outcome === undefined) {
    const two = mount(second, "n2");
    outcome = await inherit(two, "n2");
    secondDied = outcome.died;
    if (outcome.died !== null && cuts.atDeaths) share.powerCut(random);
  }
  const three = mount(Number.POSITIVE_INFINITY, "n3");
  if (outcome.outcome === undefined) outcome = await inherit(three, "n3");
  if (cuts.atEnd) share.powerCut(random);
  await cleanLeftovers(three, async () => new Set());
  const where = `${operation.name}; first died at: ${firstDied ?? "its end"}; second: ${secondDied ?? "its end"}`;
  assert.notEqual(outcome.outcome, undefined, where);
  await checkOnce(three, operation, outcome.outcome ?? null, where);
  assert.deepEqual(hiddenNames(share), [], where);
  return { firstDied: firstDied !== null, secondDied: secondDied !== null };
}

/**
 * Named crash points stand between the steps of an operation. Here no step is trusted to be one: a node dies after every
 * single change that it makes on the storage, the one that resolves it too, and a third finishes (semantics.md C4).
 */
export function dieAfterEveryChange(
  operations: readonly Operation[],
  seedsMax = Infinity,
  hasNodeDirectories = false,
): void {
  for (const operation of operations)
    for (const cuts of CUTS)
      it(`${operation.name}: ${cuts.name}`, async () => {
        const from = seedOr(1);
        let deaths = 0;
        for (let seed = from; seed < from + Math.min(cuts.seeds, seedsMax); seed++) {
          const random = new Prng([seed, 0x51ed270b, 0x243f6a88, 0xb7e15162]);
          for (let first = 1, firstDied = true; firstDied; first++)
            for (let second = 1, secondDied = true; secondDied; second++) {
              try {
                ({ firstDied, secondDied } = await threeNodes(
                  operation,
                  first,
                  second,
                  cuts,
                  random,
                  hasNodeDirectories,
                ));
              } catch (error) {
                throw new Error(`SEED=${seed}: ${error instanceof Error ? error.message : String(error)}`, {
                  cause: error,
                });
              }
              if (secondDied) deaths++;
            }
        }
        assert.ok(deaths > 0, "no heir died");
      });
}
