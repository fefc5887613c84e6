import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { ClusterNode } from "./cluster-node.js";
import type { SceneClient } from "./scene-client.js";
import type { Stage } from "./storage-scenes.js";

const FILES = 12;
/** The other client waits so long at most until a number of files is there. */
const FILLING_US = 2_000_000;
/** Longer than a node lease: others take over meanwhile. */
const STOPPED_US = 3_000_000;
const D = v1.Disposition;

/** What happens to the node that makes the files. */
export type Fault = "" | "died" | "stopped";

/** What a client was told of a file that it makes. */
type Told = "made" | "closed" | "taken";

/**
 * A client fills a directory, and leaves some files open to nobody else. Another one creates one of them too, at any moment, and opens
 * those. A third opens files right after their close. The node may die in between, or stop and go on late.
 */
export async function directoryFilled(stage: Stage, planned: Fault): Promise<void> {
  const { world, prng } = stage;
  const [writer, rival, reader] = [stage.client(), stage.client(), stage.client()];
  await writer.come();
  await rival.come();
  await reader.come();
  const directory = `filled ${world.sim.nowUs}`;
  await rival.insist({ makeDirectory: { share: "demo", path: directory } }, 0);
  const owner = writer.owner();
  const told: Told[] = [];
  const filling = fill(stage, writer, reader, directory, told);
  const untilUs = world.sim.nowUs + FILLING_US;
  for (const first = prng.below(FILES); told.length < first && world.sim.nowUs < untilUs; )
    await world.pause(prng.exponential(2_000));
  const fault = world.hostile && owner?.running ? planned : "";
  const over = owner && fault !== "" ? broken(stage, owner, fault === "died") : Promise.resolve();
  const wanted = prng.between(3, FILES - 1);
  const path = `${directory}/${wanted}`;
  const { error } = await rival.insist({ open: rival.create(path, D.CREATE) }, 0);
  const taken = error?.code === ErrorCode.OBJECT_NAME_COLLISION;
  await filling;
  if (!error && (told[wanted] === "made" || told[wanted] === "closed"))
    throw new Violation("one create", `${path} was made by two clients`);
  if (taken && told[wanted] === "taken" && !stage.stopped && world.hostile)
    throw new Violation("one create", `${path} was made by neither client`);
  for (const [n, what] of told.entries())
    if (what === "made" && fault === "") await openByOne(stage, rival, `${directory}/${n}`);
  await over;
  for (const [n, what] of told.entries()) if (what === "closed") mustBeWhole(stage, directory, n);
  if (!stage.stopped) stage.played(`folder filled${fault && `, its owner ${fault}`}`);
  await writer.end();
  await rival.end();
  await reader.end();
}

/** Resolves when the node runs again, or is about to be started. */
async function broken({ world }: Stage, owner: ClusterNode, dies: boolean): Promise<void> {
  const { life } = owner;
  if (dies) {
    owner.crash(false);
    return world.restartLater(owner);
  }
  owner.pause(true);
  await world.pause(STOPPED_US);
  if (owner.life === life) owner.pause(false);
}

/** Makes the files one after the other; every third one stays open. Nobody asks again when the connection breaks. */
async function fill(
  stage: Stage,
  { protocol }: SceneClient,
  reader: SceneClient,
  directory: string,
  told: Told[],
): Promise<void> {
  for (let n = 0; n < FILES && !stage.stopped; n++) {
    const { open, error } = await protocol.ask({
      open: {
        share: "demo",
        path: `${directory}/${n}`,
        desiredAccess: 0x187,
        shareMode: {},
        // On a continuously available share an exclusive create is never delegated.
        disposition: n % 4 === 0 ? D.CREATE : D.OPEN_IF,
        kind: v1.HandleKind.PLAIN,
        unrecorded: true,
        handleId: stage.prng.bytes(16),
      },
    });
    const isThere = open?.createAction === v1.CreateAction.OPENED;
    if (isThere) await protocol.ask({ close: { handle: open.handle ?? null } });
    if (
      isThere ||
      error?.code === ErrorCode.OBJECT_NAME_COLLISION ||
      error?.code === ErrorCode.SHARING_VIOLATION
    ) {
      told[n] = "taken";
      continue;
    }
    const handle = open?.handle ?? null;
    if (handle === null) return;
    told[n] = "made";
    const written = await protocol.ask({ write: { handle, offset: 0, data: new Uint8Array([n]) } });
    if (n % 3 === 2) continue;
    const read = () => reader.insist({ open: reader.create(`${directory}/${n}`, D.OPEN) }, 0);
    // This recalls the handle.
    if (stage.prng.chance(0.25)) await read();
    const closed = await protocol.ask({ close: { handle } });
    if (!written.error && !closed.error) told[n] = "closed";
    if (closed.error || !stage.prng.chance(0.5)) continue;
    if ((await read()).error?.code === ErrorCode.SHARING_VIOLATION)
      throw new Violation(
        "acknowledged close",
        `${directory}/${n} was closed, and still excludes another open`,
      );
  }
}

/** The file is still open to its maker alone. */
async function openByOne(stage: Stage, rival: SceneClient, path: string): Promise<void> {
  const { open } = await rival.insist({ open: rival.create(path, D.OPEN) }, 0);
  if (open && !stage.stopped)
    throw new Violation("share modes", `${path} was opened beside a handle that shares nothing`);
}

/** Nobody else writes to it, so it holds what its maker was told is written. */
function mustBeWhole({ world }: Stage, directory: string, n: number): void {
  const data = world.share.root.names?.get(directory)?.names?.get(`${n}`)?.data;
  if (data?.length !== 1 || data[0] !== n)
    throw new Violation(
      "answered writes",
      `${directory}/${n} was written and closed, and holds ${data?.length ?? "nothing"}`,
    );
}
