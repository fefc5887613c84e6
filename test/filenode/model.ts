import assert from "node:assert/strict";
import { respondToQuery } from "../../src/coordinator/state-queries.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { DEFER_MS, PLAIN } from "./early-world.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

// The model is the cluster with `deferCommits: false`, whose members apply each entry at once. A random program
// of two clients at two nodes, with failovers, must get the same responses with deferral. There deferred commands are sent as
// late as possible, and a late member applies the log only when its node waits.

type Settings = NonNullable<Parameters<World["start"]>[1]>;

const STEPS = 60;
const share = "demo";
const ignoreCase = true;
const FILES = ["a", "b", "\u00e9", "A", "E\u0301", "d/a", "d/b", "D/A"];
const DIRECTORIES = ["d", "e", "D"];
/** Beyond the test's clock, which runs differently in the two clusters. */
const TIMES = [4e12, 5e12];
const WRITES = access.writeData | access.writeAttributes;
const D = v1.Disposition;
const K = v1.HandleKind;

interface Open {
  readonly path: string;
  handle: v1.IHandleId | null;
  readonly createGuid: Uint8Array | null;
  readonly lease: v1.ILeaseRequest | null;
  readonly isPersistent: boolean;
}

interface Player {
  readonly client: TestClient;
  node: TestNode;
  opens: Open[];
}

export class Run {
  readonly told: string[] = [];
  private readonly world = new World();
  private readonly players: Player[] = [];
  private readonly prng: Prng;

  /** Opens that the log has not granted. */
  delegated = 0;
  /** Reclaims that the log has not granted. */
  reclaimed = 0;
  /** Responses that left before one of their commands was committed. */
  deferred = 0;

  constructor(
    private readonly seed: number,
    private readonly settings: Settings,
  ) {
    this.prng = new Prng([seed, 1, 2, 3]);
  }

  async play(): Promise<string[]> {
    this.world.coordinator.keepsLog = true;
    this.world.init(NEWEST_LEVEL);
    // Only there are exclusive creates and durable ones delegated, and only elsewhere are handles persistent.
    if (this.seed % 2 === 0) this.world.coordinator.apply({ defineShare: { share: { name: share } } });
    for (const n of [1, 2]) {
      const node = await this.world.start(`n${n}`, this.settings);
      this.players.push({ node, client: await TestClient.make(n).open(node), opens: [] });
    }
    let player = this.prng.pick(this.players);
    for (let step = 0; step < STEPS; step++) {
      if (this.prng.chance(0.3)) player = this.prng.pick(this.players);
      // Or the first recall would be the last.
      player.node.node.core.delegations["contended"].clear();
      if (this.prng.chance(0.05)) await this.failOver(player);
      else if (player.opens.length > 0 && this.prng.chance(0.25)) await this.reopen(player, step);
      else if (player.opens.length > 0 && this.prng.chance(0.55)) await this.onHandle(player);
      else if (this.prng.chance(0.65)) await this.open(player, step);
      else await this.ask(player, this.byPath());
      await this.finishBreaks();
    }
    return this.told;
  }

  /** Time passes only while the request waits. */
  private async ask({ client }: Player, request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const asked = client.ask(request, { request: client.requestId() });
    for (let waits = 0; ; waits++) {
      const response = await Promise.race([asked, quiet()]);
      if (response) {
        if (this.players.some(({ node }) => node.node.core.deferred.commandsOf().length > 0)) this.deferred++;
        const { error, open, stat, read } = response;
        const { size, path, deletePending, attributes, modifiedMs } =
          stat?.info ?? open?.info ?? response.close?.info ?? {};
        const { createAction, kind, lease } = open ?? {};
        const told = [
          createAction,
          kind,
          lease?.state,
          size,
          path,
          attributes,
          TIMES.indexOf(modifiedMs ?? 0),
          !!deletePending,
          read?.data?.length,
        ];
        const named = request.open ?? request.rename ?? request.remove ?? request.makeDirectory;
        this.told.push(
          `${client.guid[0]} ${Object.keys(request).join()} ${named?.path}: ${ErrorCode[error?.code ?? 0]} ${told.join()}`,
        );
        return response;
      }
      assert.ok(
        waits < 30,
        `SEED=${this.seed}: no response to ${Object.keys(request).join()} after ${this.told.join("\n")}`,
      );
      if (!(await this.acknowledgeBreaks()) && !this.world.catchUp()) this.world.time.advance(DEFER_MS);
    }
  }

  /** Otherwise a break would end with the next request that waits, which is not the same one in both clusters. */
  private async finishBreaks(): Promise<void> {
    while ([...this.world.coordinator.state.leases()].some(({ breaking }) => breaking)) {
      await quiet();
      if (!(await this.acknowledgeBreaks()) && !this.world.catchUp()) return;
    }
  }

  /** False: there were none. */
  private async acknowledgeBreaks(): Promise<boolean> {
    const acknowledgments = this.players.flatMap(({ client }) =>
      client.notices
        .splice(0)
        .flatMap(({ leaseBreak }) => (leaseBreak?.ackRequired ? [leaseBreak] : []))
        .map(({ key, breakTo }) => client.ask({ ackLease: { key: key ?? null, state: breakTo ?? 0 } })),
    );
    return (await Promise.all(acknowledgments)).length > 0;
  }

  private async open(player: Player, step: number): Promise<void> {
    const { prng } = this;
    const wantDirectory = prng.chance(0.25);
    const kind = prng.pick([K.PLAIN, K.PLAIN, K.DURABLE, K.PERSISTENT]);
    const createGuid = kind === K.PLAIN ? null : guidOf(`create ${step}`);
    const request = player.client.openRequest(prng.pick(wantDirectory ? DIRECTORIES : FILES), {
      kind,
      createGuid,
      wantDirectory,
      unrecorded: true,
      ignoreCase,
      handleId: guidOf(`handle ${step}`),
      lease:
        !wantDirectory && prng.chance(0.5)
          ? { key: guidOf(`lease ${prng.pick([step, step, 0])}`), state: 7 }
          : null,
      disposition: prng.pick([D.OPEN, D.OPEN_IF, D.OPEN_IF, D.CREATE, D.OVERWRITE_IF]),
      desiredAccess: access.readData | prng.pick([0, WRITES, WRITES | access.delete, access.delete]),
      shareMode: prng.pick([{}, { read: true, write: true, delete: true }]),
      deleteOnClose: prng.chance(0.1),
    });
    await this.keep(player, request);
  }

  /** Opens again what the player has open, or had under that name, to stat or list it. */
  private async reopen(player: Player, step: number): Promise<void> {
    const { prng } = this;
    const request = player.client.openRequest(prng.pick(player.opens).path, {
      ...PLAIN,
      handleId: guidOf(`handle ${step}`),
      disposition: D.OPEN,
      desiredAccess: access.readAttributes | prng.pick([0, 0, access.readData]),
      shareMode: prng.pick([{}, { read: true, write: true, delete: true }]),
    });
    await this.keep(player, request);
  }

  private async keep(player: Player, request: v1.IFileRequest): Promise<void> {
    const { open } = await this.ask(player, request);
    if (!open) return;
    const lease = open.lease ? (request.open?.lease ?? null) : null;
    player.opens.push({
      handle: open.handle ?? null,
      path: request.open?.path ?? "",
      createGuid: request.open?.createGuid ?? null,
      lease,
      isPersistent: open.kind === K.PERSISTENT,
    });
    if (!this.world.coordinator.state.handle(open.handle?.persistent ?? new Uint8Array(0))) this.delegated++;
  }

  private async onHandle(player: Player): Promise<void> {
    const { prng } = this;
    const open = prng.pick(player.opens);
    const { handle } = open;
    const request = prng.pick<v1.IFileRequest>([
      { close: { handle } },
      { close: { handle } },
      { close: { handle } },
      { setInfo: { handle, deleteOnClose: prng.chance(0.8) } },
      { rename: { handle, ignoreCase, targetPath: prng.pick(["a", "B", "e"]), replace: prng.chance(0.5) } },
      { write: { handle, offset: prng.below(9), data: Uint8Array.of(1) } },
      { stat: { handle } },
      { setInfo: { handle, endOfFile: prng.below(9) } },
      { setInfo: { handle, attributes: prng.pick([0, 1, 2]) } },
      { setInfo: { handle, modifiedMs: prng.pick(TIMES) } },
    ]);
    if (request.stat) this.learnOfDeletePending(player, handle);
    await this.ask(player, request);
    if (!request.close) return;
    player.opens = player.opens.filter((other) => other !== open);
  }

  /** A query shows delete pending as its own node knows it (guarantees.md), so a member that is behind in just that catches up. */
  private learnOfDeletePending({ node }: Player, handle: v1.IHandleId | null): void {
    const late = this.world.lateMembers.get(node.name);
    if (late === undefined) return;
    const [known, committed] = [late, this.world.coordinator].map(
      ({ state }) => !!respondToQuery({ fileOf: handle?.persistent ?? null }, state, 0).deletePending,
    );
    if (known !== committed) late.catchUp();
  }

  private byPath(): v1.IFileRequest {
    const { prng } = this;
    return prng.pick<v1.IFileRequest>([
      { makeDirectory: { share, ignoreCase, path: prng.pick(DIRECTORIES) } },
      { remove: { share, ignoreCase, path: prng.pick(FILES) } },
      { remove: { share, ignoreCase, path: prng.pick(DIRECTORIES), directory: true } },
      { rename: { share, ignoreCase, path: prng.pick(FILES), targetPath: prng.pick(FILES), replace: true } },
      { rename: { share, ignoreCase, path: prng.pick(DIRECTORIES), targetPath: prng.pick(DIRECTORIES) } },
      { stat: { share, ignoreCase, path: prng.pick(FILES) } },
    ]);
  }

  /** The node dies with what it has deferred, and starts again. */
  private async failOver(player: Player): Promise<void> {
    const { world } = this;
    player.node.node.core.deferred.stop();
    player.node.lease.held = false;
    player.node = await world.start(player.node.name, this.settings);
    do await quiet();
    while (world.catchUp());
    assert.equal((await player.client.resume(player.node)).error ?? null, null);
    player.opens = player.opens.filter(({ isPersistent }) => isPersistent);
    for (const open of player.opens) {
      const reconnect = {
        handleId: open.handle?.persistent ?? null,
        createGuid: open.createGuid,
        lease: open.lease,
        persistent: true,
        unrecorded: true,
      };
      open.handle = (await this.ask(player, { reconnect })).open?.handle ?? null;
      if (this.prng.chance(0.15)) return this.failOver(player);
    }
    const { deferred } = player.node.node.core;
    this.reclaimed += deferred
      .commandsOf()
      .flatMap(({ useDelegation }) => useDelegation?.reclaimed ?? []).length;
    // Until then other clients find the handles disconnected.
    await deferred.committed();
  }
}

/** Throws at the first response that differs from the model's. */
export async function playBeside(seed: number, settings: Settings): Promise<Run> {
  const expected = await new Run(seed, { deferCommits: false }).play();
  const run = new Run(seed, { deferMs: DEFER_MS, ...settings });
  const told = await run.play();
  // The programs part ways at the first difference.
  const end = told.findIndex((line, i) => line !== expected[i]) + 1 || undefined;
  assert.deepEqual(told.slice(0, end), expected.slice(0, end), `SEED=${seed} RUNS=1`);
  return run;
}
