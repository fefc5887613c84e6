import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import type { Rule } from "../log-oracle/rule.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { ClusterWorld } from "./cluster-world.js";
import type { ProtocolClient } from "./protocol-client.js";

const DIRECTORY = "filled";
const AGAIN_US = 200_000;
const D = v1.Disposition;

/** What the clients of one directory know together, by the number of the file. */
export class FillBoard {
  readonly made = new Set<number>();
  /** In the hands of another client than its maker, who shares it with nobody. */
  readonly taken = new Set<number>();
  /** Flushed and closed. */
  readonly kept = new Set<number>();
  highest = 0;

  /** Nobody changes a file after its maker. */
  check(world: ClusterWorld): void {
    const directory = world.share.root.names?.get(DIRECTORY);
    for (const n of this.kept) {
      const data = directory?.names?.get(`${n}`)?.data;
      if (data?.[0] !== (n & 0xff))
        throw new Violation(
          "acknowledged write lost",
          `${DIRECTORY}/${n} was flushed and closed, and is not whole`,
        );
    }
  }
}

const TALLIED: ReadonlySet<string> = new Set(["delegation-used", "delegation-recalled", "delegation-lost"]);

/** Counts what becomes of directory delegations. */
export function delegationTally({ sim }: ClusterWorld): Rule {
  return {
    begin:
      () =>
      ({ events }) => {
        for (const { kind } of events)
          if (kind && TALLIED.has(kind)) sim.tally.situation(kind.replace("-", " "));
      },
  };
}

/**
 * Fills a directory with small files, as others do at the same time: they want the same names. It never asks
 * a second time, as clients of SMB: when the connection breaks it goes on with the next file.
 */
export class FillClient {
  /** It speaks the protocol itself. */
  readonly name = null;
  private stopped = false;
  private next = 0;

  constructor(
    private readonly world: ClusterWorld,
    private readonly client: ProtocolClient,
    private readonly prng: Prng,
    private readonly board: FillBoard,
  ) {}

  stop(): void {
    this.stopped = true;
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      if (!this.client.connected && (await this.client.open()) !== null) {
        await this.world.pause(AGAIN_US);
        continue;
      }
      if (this.next === 0) await this.client.ask({ makeDirectory: { share: "demo", path: DIRECTORY } });
      this.next = Math.max(this.next + 1, this.board.highest - 1);
      this.board.highest = Math.max(this.board.highest, this.next);
      await this.make(this.next);
      await this.world.pause(this.prng.exponential(this.prng.pick([500, 500, 50_000])));
    }
    this.client.leave();
  }

  private async make(n: number): Promise<void> {
    const { board } = this;
    // On a continuously available share an exclusive create is never delegated.
    const { open, error } = await this.open(n, n % 4 === 0 ? D.CREATE : D.OPEN_IF);
    if (error?.code === ErrorCode.OBJECT_NAME_COLLISION) return this.take(n);
    if (error?.code === ErrorCode.SHARING_VIOLATION) return;
    if (!open?.handle) return this.client.leave();
    if (open.createAction === v1.CreateAction.OPENED) return this.giveUp(n, open.handle);
    if (board.kept.has(n))
      throw new Violation("one create", `${DIRECTORY}/${n} was flushed and closed, and is made again`);
    // A loss of power may have taken the name back, and then the other one's handle has gone with its node.
    if (board.made.has(n)) board.taken.add(n);
    board.made.add(n);
    this.world.sim.tally.situation("small file made");
    await this.fill(n, open.handle);
  }

  private async fill(n: number, handle: v1.IHandleId): Promise<void> {
    const data = Uint8Array.of(n & 0xff);
    for (let writes = this.prng.pick([1, 1, 3]); writes > 0; writes--) {
      if (writes > 1) await this.world.pause(this.prng.exponential(5_000));
      const taken = this.board.taken.has(n);
      const { error } = await this.client.ask({ write: { handle, offset: 0, data } });
      if (error) return;
      if (taken)
        throw new Violation(
          "share modes",
          `${DIRECTORY}/${n} was written to beside a handle that shares nothing`,
        );
    }
    const flushed = await this.client.ask({ flush: { handle } });
    const closed = await this.client.ask({ close: { handle } });
    if (!flushed.error && !closed.error) this.board.kept.add(n);
  }

  /** Somebody else has made it, and may still have it open. */
  private async take(n: number): Promise<void> {
    const { open } = await this.open(n, D.OPEN);
    if (open?.handle) await this.giveUp(n, open.handle);
  }

  private async giveUp(n: number, handle: v1.IHandleId): Promise<void> {
    if (!this.board.kept.has(n)) this.board.taken.add(n);
    await this.client.ask({ close: { handle } });
  }

  private open(n: number, disposition: v1.Disposition): Promise<v1.IFileResponse> {
    return this.client.ask({
      open: {
        share: "demo",
        path: `${DIRECTORY}/${n}`,
        desiredAccess: 0x187,
        shareMode: {},
        disposition,
        kind: v1.HandleKind.PLAIN,
        unrecorded: true,
        handleId: this.prng.bytes(16),
      },
    });
  }
}
