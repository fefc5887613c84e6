import { ErrorCode } from "../../../src/wire/errors.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { SceneClient } from "./scene-client.js";
import type { Stage } from "./storage-scenes.js";

const ROUNDS = 4;
const LOOK_US = 200;

/**
 * Two clients put contents of different lengths under one name, again and again, while an owner dies. No client has the file
 * open: so a reader sees one of the contents at any moment, and never a part.
 */
export async function contentsPut(stage: Stage): Promise<void> {
  const { world, prng } = stage;
  const clients = [stage.client(), stage.client()];
  for (const client of clients) await client.come();
  const path = `put ${world.sim.nowUs}`;
  const wanted = new Set<string>();
  const putting = Promise.all(clients.map((client, n) => putAll(stage, client, path, n, wanted)));
  let over = false;
  void putting.finally(() => {
    over = true;
  });
  const dies = world.sim.nowUs + prng.exponential(100_000);
  let dead = false;
  while (!over && !stage.stopped) {
    const seen = contentOf(stage, path);
    if (seen !== null && !wanted.has(seen))
      throw new Violation(
        "whole contents",
        `${path} holds ${JSON.stringify(seen)}, which nobody has put there`,
      );
    const owner = clients[0]?.owner();
    if (!dead && world.sim.nowUs >= dies && owner?.running === true && world.hostile) {
      dead = true;
      owner.crash(false);
      world.restartLater(owner);
    }
    await world.pause(LOOK_US);
  }
  if ((await putting).every(Boolean) && dead && !stage.stopped)
    stage.played("contents put while their owner died");
  for (const client of clients) await client.end();
}

/** False when the cluster does not know puts yet, or the scene ended. */
async function putAll(
  stage: Stage,
  client: SceneClient,
  path: string,
  n: number,
  wanted: Set<string>,
): Promise<boolean> {
  for (let round = 1; round <= ROUNDS; round++) {
    const text = String.fromCharCode(97 + 2 * round + n).repeat(20 - 3 * round + n);
    const place = { share: "demo", path, staged: client.prng.bytes(16) };
    wanted.add(text);
    await client.insist({ stage: { ...place, offset: 0, data: Buffer.from(text) } }, 0);
    const { error } = await client.insist({ put: { ...place, size: text.length } }, 1);
    if (stage.stopped || error?.code === ErrorCode.NOT_SUPPORTED) return false;
    if (error)
      throw new Violation("exactly once", `${path}: content that was staged is refused: ${error.message}`);
  }
  return true;
}

function contentOf(stage: Stage, path: string): string | null {
  const file = stage.world.share.root.names?.get(path);
  return file === undefined ? null : Buffer.from(file.data).toString("latin1");
}
