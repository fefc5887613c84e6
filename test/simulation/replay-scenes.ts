/** Replayed and overtaken requests. Random clients send them at the decisive moment too seldom to find a planted bug. */
import { setCrashHook } from "../../src/filenode/crash-points.js";
import { ClusterWorld } from "../../src/testing/cluster-world/cluster-world.js";
import { soloScenes } from "../../src/testing/cluster-world/scenes.js";
import type { SceneClient } from "../../src/testing/cluster-world/scene-client.js";
import { Violation } from "../../src/testing/sim/simulation.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";

const data = new Uint8Array(2);

/** Plays these scenes alone. `failure` is the checker that objects, if one does. */
export async function runReplayScenes(seed: number) {
  const world = new ClusterWorld(seed, true);
  soloScenes.set(world, async (stage) => {
    for (const scene of [overtakenWrites, replayedCreate]) {
      const client = stage.client();
      await client.come();
      await scene(client);
      await client.end();
    }
  });
  try {
    await world.run();
    return { seed, failure: null };
  } catch (error) {
    const { name, message } = error as Error;
    return { seed, failure: { checker: error instanceof Violation ? error.checker : name, message } };
  } finally {
    world.population.end();
  }
}

const createOwnFile = (client: SceneClient) =>
  client.insist({ open: client.create(client.protocol.identity.name, v1.Disposition.CREATE) }, 0);

/** A write with an older channel sequence, or with another volatile id, has to be rejected. */
async function overtakenWrites(client: SceneClient): Promise<void> {
  const { protocol } = client;
  const handle = (await createOwnFile(client)).open?.handle;
  if (!handle) return;
  const write = { write: { handle, offset: 0, data } };
  const channelSequence = protocol.channelSequence++;
  if ((await protocol.ask(write)).error) return;
  if (!(await protocol.ask(write, { channelSequence })).error)
    throw new Violation("channel sequence", "an overtaken write was executed");
  const stale = { ...handle, volatile: (handle.volatile ?? 0) + 1 };
  if (!(await protocol.ask({ write: { handle: stale, offset: 0, data } })).error)
    throw new Violation("stale handle id", "a write with another volatile id was executed");
}

/** The owner dies when the file exists and the outcome is not committed. The replay has to succeed. */
async function replayedCreate(client: SceneClient): Promise<void> {
  const { world } = client;
  const owner = client.owner();
  setCrashHook((point) => {
    if (point !== "create.linked" || !world.hostile || owner?.process !== world.sim.running) return;
    setCrashHook(null);
    owner.crash(false);
    world.restartLater(owner);
    throw new HoldfastError(ErrorCode.STORAGE_FAILED, `the process was killed at ${point}`);
  });
  const { error } = await createOwnFile(client);
  setCrashHook(null);
  if (error?.code === ErrorCode.OBJECT_NAME_COLLISION)
    throw new Violation("exactly once", `a replayed create met its own file: ${error.message}`);
}
