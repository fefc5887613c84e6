import { connectOver, type Session } from "../../../src/client/index.js";
import { SmbFile } from "../../../src/testing/cluster-world/smb-file.js";
import { SimClock, SimProcess } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Counter, Journal, Notice } from "./files.js";
import { NfsFile } from "./nfs-file.js";
import { type LeanNode, note } from "./node.js";
import type { LeanWorld } from "./world.js";

/** Longer than any run: no call is given up and no handle expires, so every error is a finding. */
const TIMEOUT_MS = 300_000;
/** Of all clients in the network. They reach every node. */
const PLACE = 100;

export type FileName = Clients["files"][number]["name"];

interface Client {
  readonly name: string;
  readonly process: SimProcess;
  readonly steps: Partial<Record<FileName, Record<string, () => Promise<void>>>>;
  /** The step that it is in. */
  doing?: string | undefined;
}

/**
 * A library client at each of three nodes, an SMB client and an NFS client. Calls cost most of a run's time, so the clients
 * rest, and then all work on one file within a few milliseconds.
 */
export class Clients {
  readonly files: readonly [Counter, Journal, Notice];
  private readonly all: Client[] = [];
  private readonly sessions = new Map<SimProcess, Session>();
  /** Locks keep most appends and writes from meeting, so half of the runs have none on the journal. */
  private readonly locksJournal: boolean;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.locksJournal = prng.chance(0.5);
    this.files = [new Counter(world, prng), new Journal(world, prng), new Notice(world, prng)];
  }

  async connect(): Promise<void> {
    const { world, prng } = this;
    const [counter] = this.files;
    for (const i of [0, 1, 2]) await this.add(`library ${i + 1}`, (process) => this.library(process, i));
    await this.add("SMB", async (process) => {
      const times = { giveUpUs: Infinity, pauseUs: 300_000, keptMs: TIMEOUT_MS };
      const file = await new SmbFile(world, process, PLACE, prng, "demo", counter.name, times).open();
      return { counter: { increment: () => counter.increment(file) } };
    });
    await this.add("NFS", async (process) => {
      const file = await new NfsFile(world, process, PLACE, prng).open(counter.name);
      return { counter: { increment: () => counter.increment(file) } };
    });
  }

  private async add(name: string, connect: (process: SimProcess) => Promise<Client["steps"]>): Promise<void> {
    const { sim } = this.world;
    const process = new SimProcess(sim, new SimClock(sim, 1, 5_000), sim.seeds.stream(name));
    this.all.push({ name, process, steps: await connect(process) });
  }

  private async library(process: SimProcess, first: number): Promise<Client["steps"]> {
    const { streams, addresses } = this.world;
    const [counter, journal, notice] = this.files;
    const session = await connectOver(streams.clientNetwork(PLACE, process), process.runtime(), {
      nodes: [...addresses.slice(first), ...addresses.slice(0, first)],
      deadlineMs: TIMEOUT_MS,
      sessionTimeoutMs: TIMEOUT_MS,
    });
    this.sessions.set(process, session);
    const open = (name: FileName) => session.open(`demo:/${name}`, { disposition: "open-if" });
    const handles = {
      counter: await open("counter"),
      journal: await open("journal"),
      notice: await open("notice"),
    };
    return {
      counter: { increment: () => counter.increment(handles.counter) },
      journal: {
        append: () => journal.append(handles.journal),
        touchAndAppend: async () =>
          void (await Promise.all([journal.touch(handles.journal), journal.append(handles.journal)])),
        writeAtEnd: () => journal.writeAtEnd(handles.journal),
        ...(this.locksJournal && { readLocked: () => journal.readLocked(handles.journal) }),
      },
      notice: { write: () => notice.write(handles.notice), read: () => notice.read(session) },
    };
  }

  /** Each client that rests begins a step on the file, after a random time with this mean. */
  burst(file: FileName, spreadUs: number): void {
    const { world, prng } = this;
    for (const client of this.all) {
      const steps = client.steps[file];
      if (steps === undefined || client.doing !== undefined) continue;
      const [name, step] = prng.pick(Object.entries(steps));
      client.doing = `${client.name} is in ${name}`;
      const run = async () => {
        note(world.sim, `${client.name} begins ${name}`);
        await step();
        note(world.sim, `${client.name} ends ${name}`);
        client.doing = undefined;
      };
      world.sim.after(
        prng.exponential(spreadUs),
        client.process.bind(() => world.follow(run())),
      );
    }
  }

  /** Pauses a library client that is in a step, so that its replay comes late. Returns the node that has its call. */
  pauseOne(forUs: number): LeanNode | undefined {
    const { world, sessions } = this;
    const busy = this.all.filter(({ doing, process }) => doing !== undefined && sessions.has(process));
    if (busy.length === 0) return undefined;
    const { name, process } = this.prng.pick(busy);
    process.pause(true);
    world.outages.begin(`client paused: ${name}`, [], forUs, () => process.pause(false));
    return world.node(sessions.get(process)?.owner ?? "");
  }

  unfinished(): string[] {
    return this.all.flatMap(({ doing }) => doing ?? []);
  }
}
