import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { SceneClient } from "./scene-client.js";
import type { Stage } from "./storage-scenes.js";

const share = "ca";
const ALL = 0x10187;
/** The late member has the second request for so long before the log reaches it. */
const LATE_US = 30_000;
const REST_US = 1_000_000;
const D = v1.Disposition;

/** What the second client sees after the first has its responses. */
interface Case {
  readonly expected: string;
  play(first: Actor, second: Actor, late: Late): Promise<string>;
}

/** Runs `change`, and then `observe`, while the log does not reach the second client's node. */
type Late = (
  change: () => Promise<unknown>,
  observe: () => Promise<v1.IFileResponse>,
) => Promise<v1.IFileResponse>;

/** A client that works in one directory, and ignores case. */
class Actor {
  constructor(
    private readonly client: SceneClient,
    private readonly directory: string,
  ) {}

  named(name: string) {
    return { share, path: `${this.directory}/${name}`, ignoreCase: true };
  }

  ask(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    return this.client.insist(request, 0);
  }

  open(name: string, disposition: v1.Disposition): Promise<v1.IFileResponse> {
    return this.ask({
      open: { ...this.client.create("", disposition), ...this.named(name), desiredAccess: ALL },
    });
  }

  async handle(name: string, disposition: v1.Disposition): Promise<v1.IHandleId | null> {
    return (await this.open(name, disposition)).open?.handle ?? null;
  }

  /** Renames x, and puts a longer file in its place. */
  async rotate(): Promise<void> {
    await this.ask({ rename: { ...this.named("x"), targetPath: this.named("y").path } });
    await this.ask({ write: { handle: await this.handle("x", D.CREATE), data: new Uint8Array(7) } });
  }
}

const codeOf = ({ error }: v1.IFileResponse) => ErrorCode[error?.code ?? 0] ?? "";
const DONE = codeOf({});

/** A request that names a variant of a name which was just created. */
function variant(
  expected: string,
  request: (second: Actor, name: string) => Promise<v1.IFileResponse>,
): Case {
  return {
    expected,
    async play(first, second, late) {
      // Its node reads the directory.
      await second.ask({ stat: second.named("missing") });
      const create = () => first.open("caf\u00e9", D.CREATE);
      return codeOf(await late(create, () => request(second, "CAFE\u0301")));
    },
  };
}

const CASES: Readonly<Record<string, Case>> = {
  "first write after a rename": {
    expected: DONE,
    async play(first, second, late) {
      await first.open("x", D.CREATE);
      const write = { handle: await second.handle("x", D.OPEN), data: Uint8Array.of(1) };
      return codeOf(
        await late(
          () => first.rotate(),
          () => second.ask({ write }),
        ),
      );
    },
  },
  "query after a rename": {
    expected: "0",
    async play(first, second, late) {
      const handle = await second.handle("x", D.CREATE);
      const response = await late(
        () => first.rotate(),
        () => second.ask({ stat: { handle } }),
      );
      return response.error ? codeOf(response) : `${response.stat?.info?.size ?? 0}`;
    },
  },
  "exclusive create of a case variant": variant("OBJECT_NAME_COLLISION", (second, name) =>
    second.open(name, D.CREATE),
  ),
  "mkdir of a case variant": variant("OBJECT_NAME_COLLISION", (second, name) =>
    second.ask({ makeDirectory: second.named(name) }),
  ),
  "stat of a case variant": variant(DONE, (second, name) => second.ask({ stat: second.named(name) })),
};

/** One client changes names, and has its responses. The node of the other serves it before it has applied any of that. */
export async function lateMember(stage: Stage): Promise<void> {
  const { world } = stage;
  const clients = [stage.client(), stage.client()] as const;
  for (const client of clients) await client.come();
  for (const [name, each] of Object.entries(CASES)) {
    const behind = clients[1].owner();
    const leader = world.nodes.find(({ replica }) => replica !== null && replica === world.leader());
    if (!behind || !leader || behind === leader || behind === clients[0].owner() || stage.stopped) break;
    const directory = `late ${world.sim.nowUs}`;
    await clients[0].insist({ makeDirectory: { share, path: directory } }, 0);
    // Its outcome would end what a node has cached of the directory.
    await world.pause(LATE_US);
    const late: Late = async (change, observe) => {
      // Or the change would wait for what the late member has deferred.
      await world.pause(LATE_US);
      world.network.clog(leader.id, behind.id, true);
      await Promise.race([change(), world.pause(REST_US).then(() => (isBehind = false))]);
      const observed = observe();
      await world.pause(LATE_US);
      world.network.clog(leader.id, behind.id, false);
      return observed;
    };
    let isBehind = true;
    const seen = await each.play(new Actor(clients[0], directory), new Actor(clients[1], directory), late);
    if (!isBehind || !world.hostile || stage.stopped) break;
    if (seen !== each.expected) throw new Violation("late member", `${name}: ${seen}, not ${each.expected}`);
    stage.played("served by a member that applies late");
  }
  for (const client of clients) await client.end();
  await world.pause(REST_US);
}
