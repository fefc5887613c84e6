import { v1 } from "../../../src/wire/index.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { SceneClient } from "./scene-client.js";
import type { Stage } from "./storage-scenes.js";

const SHARE = "ca";
const ROUNDS = 6;
/** Keeps a run of nothing but this scene short. */
const REST_US = 2_000_000;
const RWH = 7;
const WRITE_CACHING = 4;

/** Appends as Linux does: at the size that its open was told, and into its cache while its lease allows that. */
class CachingClient {
  private handle: v1.IHandleId | null = null;
  private dirty: { readonly offset: number; readonly data: Buffer } | null = null;
  private flushed: Promise<unknown> = Promise.resolve();
  private isRecalled = false;

  constructor(
    readonly client: SceneClient,
    private readonly path: string,
  ) {
    client.protocol.onNotice = ({ leaseBreak }) => {
      if (!leaseBreak) return;
      this.isRecalled = true;
      const ackLease = { key: leaseBreak.key ?? null, state: leaseBreak.breakTo ?? 0 };
      if (leaseBreak.ackRequired) void this.flush().then(() => client.protocol.ask({ ackLease }));
    };
  }

  get isDirty(): boolean {
    return this.dirty !== null;
  }

  async open(): Promise<v1.IOpenReply | null> {
    const { client, path } = this;
    const lease = { key: client.prng.bytes(16), state: RWH, version: 2 };
    this.isRecalled = false;
    const asked = { ...client.create(path, v1.Disposition.OPEN_IF), share: SHARE, lease };
    const { open } = await client.insist({ open: asked }, 0);
    this.handle = open?.handle ?? null;
    return open ?? null;
  }

  async append({ info, lease }: v1.IOpenReply, text: string): Promise<void> {
    this.dirty = { offset: info?.size ?? 0, data: Buffer.from(text) };
    if (((lease?.state ?? 0) & WRITE_CACHING) === 0 || this.isRecalled) await this.flush();
  }

  async close(): Promise<void> {
    await this.flush();
    const { handle } = this;
    this.handle = null;
    if (handle !== null) await this.client.insist({ close: { handle } }, 0);
  }

  private flush(): Promise<unknown> {
    const { dirty, handle } = this;
    this.dirty = null;
    if (dirty !== null) this.flushed = this.client.insist({ write: { handle, ...dirty } }, 1);
    return this.flushed;
  }
}

/**
 * Two clients that cache writes append to one file in turn. The one flushes when the open of the other breaks its lease, or
 * closes the file by itself just then. Each open has to be told the size and time of all that was appended before it.
 */
export async function cachedAppends(stage: Stage): Promise<void> {
  const { world, prng } = stage;
  const path = `cached ${world.sim.nowUs}`;
  let [next, last] = [new CachingClient(stage.client(), path), new CachingClient(stage.client(), path)];
  for (const { client } of [next, last]) await client.come();
  let appended = "";
  for (let round = 1; round <= ROUNDS && !stage.stopped; round++) {
    const meetsCache = last.isDirty;
    const opening = next.open();
    if (prng.chance(0.3)) await world.pause(prng.exponential(1_000)).then(() => last.close());
    const open = await opening;
    if (open === null || stage.stopped) break;
    const { stat } = await next.client.insist({ stat: { share: SHARE, path } }, 0);
    const { size, modifiedMs } = open.info ?? {};
    if (!stage.stopped && stat && (size !== appended.length || modifiedMs !== stat.info?.modifiedMs))
      throw new Violation(
        "fresh replies",
        `${path} was opened with ${size} bytes of ${modifiedMs}; it has ${appended.length} of ${stat.info?.modifiedMs}`,
      );
    if (meetsCache) stage.played("opened while another client cached writes");
    await last.close();
    // Alone again, it gets the right to cache writes.
    await next.close();
    const alone = await next.open();
    if (alone === null) break;
    await next.append(alone, `line ${round}\n`);
    appended += `line ${round}\n`;
    [next, last] = [last, next];
  }
  for (const each of [next, last]) await each.close().then(() => each.client.end());
  await world.pause(REST_US);
}
