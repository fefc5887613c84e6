import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { SceneClient } from "./scene-client.js";
import type { Stage } from "./storage-scenes.js";

const share = "ca";
const FILES = 8;
const TIMEOUT_MS = 4_000;
const TIMEOUT_US = TIMEOUT_MS * 1000;

interface Held {
  readonly asked: v1.IOpenRequest;
  handle: v1.IHandleId;
  /** Until when its client had it in hand. */
  hadUs: number;
}

/**
 * A client reclaims its handles shortly before they expire. At times its node dies in the middle. A handle
 * whose reclaim was acknowledged must work, or be there for its full timeout (deferred-commits.md C14).
 */
export async function massReclaim(stage: Stage): Promise<void> {
  const { world } = stage;
  const prng = world.sim.seeds.stream(`mass reclaim ${world.sim.nowUs}`);
  const client = stage.client();
  await client.come();
  const files = await openAll(client);
  client.protocol.leave();
  for (const file of files) file.hadUs = world.sim.nowUs;
  const deadlineUs = world.sim.nowUs + TIMEOUT_US;
  await world.pause(TIMEOUT_US - 300_000);
  await client.come();
  let back = await reclaimAll(stage, client, files.slice(0, 3));
  await world.pause(Math.max(1, deadlineUs - prng.between(5, 45) * 1000 - world.sim.nowUs));
  back.push(...(await reclaimAll(stage, client, files.slice(3))));
  const owner = client.owner();
  const isKilled = prng.chance(0.5) && owner !== undefined && world.hostile;
  if (isKilled) {
    for (const file of back) file.hadUs = world.sim.nowUs;
    owner.crash(false);
    world.restartLater(owner);
    await client.come();
    back = await reclaimAll(stage, client, back);
  } else await world.pause(300_000);
  const { connection } = client.protocol.info ?? {};
  for (const { asked, handle } of back) {
    const { error } = await client.insist({ write: { handle, data: Uint8Array.of(1) } }, 0);
    if (error && world.hostile && !stage.stopped && client.protocol.info?.connection === connection)
      throw new Violation("reclaim", `${asked.path} was reclaimed, and a write fails: ${error.message}`);
  }
  if (back.length === FILES)
    stage.played(`handles reclaimed near their deadline${isKilled ? ", twice" : ""}`);
  await client.end();
}

async function openAll(client: SceneClient): Promise<Held[]> {
  const files: Held[] = [];
  const name = `reclaimed ${client.world.sim.nowUs}`;
  for (let n = 0; n < FILES; n++) {
    const asked = { ...client.create(`${name} ${n}`, v1.Disposition.OPEN_IF, TIMEOUT_MS), share };
    const { open } = await client.insist({ open: asked }, 0);
    if (open?.handle) files.push({ asked, handle: open.handle, hadUs: 0 });
  }
  return files;
}

/** Returns those that are back. */
async function reclaimAll(stage: Stage, client: SceneClient, files: readonly Held[]): Promise<Held[]> {
  const { world } = stage;
  const back: Held[] = [];
  for (const file of files) {
    const { asked, handle, hadUs } = file;
    const named = { handleId: handle.persistent ?? null, createGuid: asked.createGuid ?? null };
    const reconnect = { ...named, persistent: true, unrecorded: true };
    const { open, error } = await client.insist({ reconnect }, 0);
    if (open?.handle) back.push(Object.assign(file, { handle: open.handle }));
    // Clocks drift.
    const isEarly = world.sim.nowUs < hadUs + TIMEOUT_US * 0.95;
    if (error?.code === ErrorCode.OBJECT_NAME_NOT_FOUND && isEarly && !stage.stopped)
      throw new Violation("reclaim", `${asked.path} is gone before its timeout: ${error.message}`);
  }
  return back;
}
