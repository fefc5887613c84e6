/** Replayed and overtaken requests. Random clients send them at the decisive moment too seldom to find a planted bug. */
import { setCrashHook } from "../../src/filenode/crash-points.js";
import type { SceneClient } from "./cluster-world/scene-client.js";
import type { Stage } from "./cluster-world/storage-scenes.js";
import { Violation } from "../../src/testing/sim/simulation.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";

const data = new Uint8Array(2);
const SLOW_WRITE_US = 300_000;

export async function replayScenes(stage: Stage): Promise<void> {
  for (const scene of [overtakenWrites, replayedCreate]) {
    const client = stage.client();
    await client.come();
    await scene(client);
    await client.end();
  }
  const clients = [stage.client(), stage.client()] as const;
  for (const client of clients) await client.come();
  await lockBehindWrite(...clients);
  for (const client of clients) await client.end();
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

/** A write is in the kernel of its host when another client asks for a lock. The lock must not overtake it. */
async function lockBehindWrite(writer: SceneClient, locker: SceneClient): Promise<void> {
  const { world } = writer;
  const path = writer.protocol.identity.name;
  const written = (await createOwnFile(writer)).open?.handle;
  const handle = (await locker.insist({ open: locker.create(path, v1.Disposition.OPEN) }, 0)).open?.handle;
  const owner = writer.owner();
  if (!written || !handle || !owner) return;
  owner.heldWrites = { path, untilUs: world.sim.nowUs + SLOW_WRITE_US, count: 0 };
  const writing = writer.protocol.ask({ write: { handle: written, offset: 0, data } });
  await world.pause(SLOW_WRITE_US / 10);
  const elements = [{ length: data.length, exclusive: true, failImmediately: true }];
  const { error } = await locker.insist({ lock: { handle, elements } }, 0);
  const stat = async () => (await locker.protocol.ask({ stat: { handle } })).stat?.info;
  const before = await stat();
  await writing;
  const after = await stat();
  owner.heldWrites = null;
  if (!error && before && after && before.size !== after.size)
    throw new Violation("locks hold for I/O", "a write changed a file under another client's exclusive lock");
}
