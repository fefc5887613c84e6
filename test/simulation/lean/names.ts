import { type ClientNetwork, connectOver, type Session } from "../../../src/client/index.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import type { MemoryInode } from "../../../src/testing/memory/memory-share.js";
import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { describeTree, type Inode, problemOfHistory } from "../../checkers/file-system-model.js";
import { NAMES_DIRECTORY, NameClient, NameHistory } from "../../checkers/name-client.js";
import { counted } from "./library.js";
import { NfsHost } from "./nfs-host.js";
import { note } from "./node.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

const TIMEOUT_MS = 300_000;
const PLACE = 100;
const REBOOT_RATE = 0.12;

/** A directory in which library clients and an NFS client make all kinds of call on a few names. Their hosts reboot. */
export class Names {
  readonly history: NameHistory;
  private clients = 0;
  private readonly focus: keyof NameClient["focused"] | null;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.history = new NameHistory(() => world.sim.nowUs, true);
    this.focus = world.sim.seeds.stream("focus").pick([null, null, null, "claim", "plainAppend"] as const);
  }

  /** Resolves with the step of a new client. */
  async addLibrary(process: SimProcess): Promise<() => Promise<unknown>> {
    const { world, prng } = this;
    const number = ++this.clients;
    const posix = prng.chance(0.5);
    const network = world.streams.clientNetwork(PLACE, process);
    let stopWatching = () => {};
    const connect = async (): Promise<Session> => {
      const session = await whenSpace(world, () =>
        connectOver(posix ? withPosixSessions(network) : network, process.runtime(), {
          nodes: prng.shuffle(world.nodes.map(({ id }) => addressOf(id))),
          identity: `host ${number}`,
          deadlineMs: TIMEOUT_MS,
          sessionTimeoutMs: TIMEOUT_MS,
          witness: false,
        }),
      );
      note(world.sim, `names client ${number} has the ${posix ? "POSIX " : ""}session ${session.id}`);
      stopWatching = session.on("lost", ({ error }) =>
        world.follow(Promise.reject(new Violation("sessions last", error.message))),
      );
      return counted(session, world.sim.tally);
    };
    const client = new NameClient(number, await connect(), posix, this.history, prng);
    if (number === 1) await client.session.mkdir(`demo:/${NAMES_DIRECTORY}`);
    return async () => {
      if (this.focus !== null && prng.chance(0.8)) return void (await client.focused[this.focus]());
      if (!prng.chance(REBOOT_RATE))
        return void (await (prng.chance(0.1) ? client.writeOwnFile() : client.step()));
      stopWatching();
      if (prng.chance(0.3)) await client.session.close();
      else {
        const last = prng.pick(Object.values(client.byPath))();
        await world.pause(prng.exponential(4 * world.settings.shareMeanUs));
        client.session.abandon();
        await last;
      }
      world.sim.tally.fault("library client rebooted");
      client.session = await connect();
    };
  }

  async addNfs(process: SimProcess): Promise<() => Promise<unknown>> {
    const { world, prng } = this;
    const host = new NfsHost(world, process, PLACE, prng, this.history, ++this.clients);
    await host.boot();
    return () => (prng.chance(2 * REBOOT_RATE) ? host.reboot() : host.step());
  }

  /** To be called when no call is in flight. */
  check(): void {
    const tree = describeTree(entriesOf(this.world.share.root.names?.get(NAMES_DIRECTORY), ""));
    const problem = problemOfHistory(this.history.operations, tree);
    if (problem !== null) throw new Violation("linearizable names", problem);
  }
}

/** The library itself gets a POSIX session only as an operator. */
function withPosixSessions(network: ClientNetwork): ClientNetwork {
  return {
    ...network,
    async openFileStream(...dial) {
      const stream = await network.openFileStream(...dial);
      const send: typeof stream.send = (request) => {
        const open = request.attach?.open;
        stream.send(open ? { ...request, attach: { open: { ...open, posix: true } } } : request);
      };
      return { ...stream, send };
    },
  };
}

function entriesOf(directory: MemoryInode | undefined, prefix: string): [string, Inode][] {
  return [...(directory?.names ?? [])]
    .filter(([name]) => !name.startsWith(".holdfast"))
    .flatMap(([name, inode]): [string, Inode][] => {
      const kind = inode.names ? "directory" : (inode.target ?? inode.special) ? "special" : "file";
      const entry: Inode = { kind, content: Buffer.from(inode.data).toString() };
      return [[prefix + name, entry], ...entriesOf(inode, `${prefix}${name}/`)];
    });
}
