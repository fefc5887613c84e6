import assert from "node:assert/strict";
import { Prng } from "../../src/testing/sim/prng.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { DEFER_MS } from "./early-world.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

// The model is the cluster at level 4, where every command is awaited. A random program of two clients at two nodes, with
// failovers, must get the same responses at level 5, where deferred commands are sent as late as possible.

const RUNS = Number(process.env["RUNS"] ?? 25);
const STEPS = 40;
const share = "demo";
const FILES = ["a", "b", "d/a"];
const DIRECTORIES = ["d", "e"];
const D = v1.Disposition;
const K = v1.HandleKind;

interface Open {
  handle: v1.IHandleId | null;
  readonly createGuid: Uint8Array | null;
  readonly isPersistent: boolean;
}

interface Player {
  readonly client: TestClient;
  node: TestNode;
  opens: Open[];
}

class Run {
  readonly told: string[] = [];
  private readonly world = new World();
  private readonly players: Player[] = [];
  private readonly prng: Prng;

  constructor(seed: number) {
    this.prng = new Prng([seed, 1, 2, 3]);
  }

  async play(level: number): Promise<string[]> {
    this.world.init(level);
    for (const n of [1, 2]) {
      const node = await this.world.start(`n${n}`, { deferMs: DEFER_MS });
      this.players.push({ node, client: await TestClient.make(n).open(node), opens: [] });
    }
    for (let step = 0; step < STEPS; step++) {
      const player = this.prng.pick(this.players);
      if (this.prng.chance(0.05)) await this.failOver(player);
      else if (player.opens.length > 0 && this.prng.chance(0.55)) await this.onHandle(player);
      else if (this.prng.chance(0.65)) await this.open(player, step);
      else await this.ask(player, this.byPath());
    }
    return this.told;
  }

  /** Time passes only while the request waits. */
  private async ask({ client }: Player, request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const asked = client.ask(request, { request: client.requestId() });
    for (let waits = 0; ; waits++) {
      const response = await Promise.race([asked, quiet()]);
      if (response) {
        const { error, open, stat, read } = response;
        const { size, path, deletePending } = stat?.info ?? open?.info ?? {};
        const told = [open?.createAction, open?.kind, size, path, deletePending, read?.data?.length];
        this.told.push(`${Object.keys(request).join()}: ${ErrorCode[error?.code ?? 0]} ${told.join()}`);
        return response;
      }
      assert.ok(waits < 5, `no response after ${this.told.join("\n")}`);
      this.world.time.advance(DEFER_MS);
    }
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
      disposition: prng.pick([D.OPEN, D.OPEN_IF, D.OPEN_IF, D.CREATE]),
      desiredAccess: access.readData | prng.pick([0, access.writeData | access.delete, access.delete]),
      shareMode: prng.pick([{}, { read: true, write: true, delete: true }]),
      deleteOnClose: prng.chance(0.1),
    });
    const { open } = await this.ask(player, request);
    if (open)
      player.opens.push({ handle: open.handle ?? null, createGuid, isPersistent: kind === K.PERSISTENT });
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
      { rename: { handle, targetPath: prng.pick(["a", "b", "e"]), replace: prng.chance(0.5) } },
      { write: { handle, offset: prng.below(9), data: Uint8Array.of(1) } },
      { stat: { handle } },
    ]);
    await this.ask(player, request);
    if (request.close) player.opens = player.opens.filter((other) => other !== open);
  }

  private byPath(): v1.IFileRequest {
    const { prng } = this;
    return prng.pick<v1.IFileRequest>([
      { makeDirectory: { share, path: prng.pick(DIRECTORIES) } },
      { remove: { share, path: prng.pick(FILES) } },
      { remove: { share, path: prng.pick(DIRECTORIES), directory: true } },
      { rename: { share, path: prng.pick(FILES), targetPath: prng.pick(FILES), replace: true } },
      { rename: { share, path: prng.pick(DIRECTORIES), targetPath: prng.pick(DIRECTORIES) } },
      { stat: { share, path: prng.pick(FILES) } },
    ]);
  }

  /** The node dies with what it has deferred, and starts again. */
  private async failOver(player: Player): Promise<void> {
    const { world } = this;
    player.node.node.core.deferred.stop();
    player.node.lease.held = false;
    player.node = await world.start(player.node.name, { deferMs: DEFER_MS });
    await quiet();
    assert.equal((await player.client.resume(player.node)).error ?? null, null);
    player.opens = player.opens.filter(({ isPersistent }) => isPersistent);
    for (const open of player.opens) {
      const reconnect = {
        handleId: open.handle?.persistent ?? null,
        createGuid: open.createGuid,
        persistent: true,
      };
      open.handle = (await this.ask(player, { reconnect })).open?.handle ?? null;
    }
  }
}

describe("deferred commands against a cluster that awaits each one", function () {
  this.timeout(600_000);

  it("clients get the same responses", async () => {
    const first = Number(process.env["SEED"] ?? 1);
    for (let seed = first; seed < first + RUNS; seed++)
      assert.deepEqual(await new Run(seed).play(5), await new Run(seed).play(4), `SEED=${seed} RUNS=1`);
  });
});
