import { join } from "node:path";
import { setCrashHook } from "../../../src/filenode/crash-points.js";
import { DEFER_MS } from "../../../src/filenode/options.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import type { v1 } from "../../../src/wire/index.js";
import { PosixCaller } from "../posix-caller.js";
import { quiet, TestClient, type TestNode, World } from "../world.js";
import { FileJournal } from "./journal.js";
import type { Held, Scenario } from "./scenarios.js";

/** What the client needs to repeat its request at another node. */
export interface Begun {
  readonly session: number;
  readonly token: string;
  readonly held: Held;
  readonly request: v1.IRequestId;
}

interface Ended {
  /** The crash points that the request has passed. */
  readonly points: readonly string[];
  readonly answer: unknown;
  readonly error: string | null | undefined;
}

/** Runs a scenario at a file node on a real directory, with a coordinator whose log is on disk. */
export async function play(
  directory: string,
  scenario: Scenario,
  onBegun: (begun: Begun) => unknown = () => {},
): Promise<Ended> {
  const journal = new FileJournal(join(directory, "journal"));
  const world = new World(journal);
  world.init();
  const vfs = await PosixVfs.open(join(directory, "share"));
  try {
    const owner = await world.start("n1", { vfs, deferMs: DEFER_MS });
    const client = await (scenario.posix ? PosixCaller.at(owner, 1) : TestClient.make(1).open(owner));
    const held = await scenario.prepare(client);
    await commitDeferred(world, owner);
    const open = [...owner.node.core.sessions.values()][0]?.handles.values().next().value;
    const handle =
      held.handle === ""
        ? null
        : { persistent: open?.record.id ?? null, volatile: open?.record.volatileId ?? 0 };
    const request = client.requestId();
    onBegun({
      session: Number(client.info.sessionId),
      token: Buffer.from(client.info.resumeToken ?? []).toString("hex"),
      held,
      request,
    });
    const points: string[] = [];
    setCrashHook((name) => points.push(name));
    const response = await client.ask(scenario.request(handle), { request });
    // The client has its response when the points from "deferred.due" on are passed.
    await commitDeferred(world, owner);
    await owner.node.core.swept;
    return { points, answer: scenario.answer(response), error: response.error?.message };
  } finally {
    setCrashHook(null);
    await quiet();
    await vfs.close();
    journal.close();
  }
}

async function commitDeferred(world: World, owner: TestNode): Promise<void> {
  world.time.advance(DEFER_MS);
  await Promise.allSettled(owner.node.core.effects.running.values().map(({ end }) => end));
}
