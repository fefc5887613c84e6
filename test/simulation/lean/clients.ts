import { connectOver, type Session } from "../../../src/client/index.js";
import { SmbFile } from "../cluster-world/smb-file.js";
import { SimClock, SimProcess } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { DelegatedFile } from "./delegated-file.js";
import { Counter, Journal, Notice } from "./files.js";
import { GuardedFile } from "./guarded-file.js";
import { counted } from "./library.js";
import { Names } from "./names.js";
import { NfsFile } from "./nfs-file.js";
import { NfsMount } from "./nfs-mount.js";
import { type LeanNode, note } from "./node.js";
import { UnwillingHolder } from "./unwilling-holder.js";
import type { LeanWorld } from "./world.js";

/** Longer than any run: no call is given up and no handle expires, so every error is a finding. */
const TIMEOUT_MS = 300_000;
/** Of all clients in the network. They reach every node. */
const PLACE = 100;

const ALL_STEPS = ["append", "writeAtEnd", "readLocked"] as const;
/** The steps of each library client on the journal. Locks and further writers hide races, so some runs have neither. */
const JOURNAL_ROLES = [
  [ALL_STEPS, ALL_STEPS, ALL_STEPS],
  [["append"], ["writeAtEnd"], ["append"]],
] as const;

export type FileName = Clients["files"][number]["name"];

interface Client {
  readonly name: string;
  readonly process: SimProcess;
  readonly steps: Partial<Record<FileName, Record<string, () => Promise<unknown>>>>;
  /** The step that it is in. */
  doing?: string | undefined;
}

/**
 * A library client at each of three nodes, an SMB client and an NFS client. Calls cost most of a run's time, so the clients
 * rest, and then all work on one file within a few milliseconds.
 */
export class Clients {
  readonly files: readonly [Counter, Journal, Notice];
  readonly names: Names;
  private readonly all: Client[] = [];
  private readonly sessions = new Map<SimProcess, Session>();
  private readonly journalRoles: (typeof JOURNAL_ROLES)[number];

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
    onlyAppends: boolean,
  ) {
    this.journalRoles = onlyAppends ? JOURNAL_ROLES[1] : prng.pick(JOURNAL_ROLES);
    this.files = [new Counter(world, prng), new Journal(world, prng), new Notice(world, prng)];
    this.names = new Names(world, world.sim.seeds.stream("names"));
  }

  async connect(): Promise<void> {
    const { world, prng } = this;
    const [counter] = this.files;
    for (const i of [0, 1, 2] as const)
      await this.add(`library ${i + 1}`, (process) => this.library(process, i));
    await this.add("SMB", async (process) => {
      const times = { giveUpUs: Infinity, pauseUs: 300_000, keptMs: TIMEOUT_MS };
      const file = await new SmbFile(world, process, PLACE, prng, "demo", counter.name, times).open();
      return { counter: { increment: () => counter.increment(file) } };
    });
    await this.add("NFS", async (process) => {
      const file = await new NfsFile(new NfsMount(world, process, PLACE, prng)).open(counter.name);
      return { counter: { increment: () => counter.increment(file) } };
    });
  }

  /** Further clients, which work on the contended names in every burst. */
  async addNameClients(): Promise<void> {
    const { names } = this;
    const inEveryBurst = (step: () => Promise<unknown>) =>
      Object.fromEntries(this.files.map(({ name }) => [name, { "a call on names": step }]));
    for (const i of [1, 2, 3])
      await this.add(`names client ${i}`, (process) => names.addLibrary(process).then(inEveryBurst));
    await this.add("rebooting NFS host", (process) => names.addNfs(process).then(inEveryBurst));
  }

  /** A further NFS client, whose delegation the first library client recalls in every burst. */
  async addDelegation(): Promise<void> {
    const { world, prng } = this;
    const [session] = this.sessions.values();
    await this.add("writer of the delegated file", async (process) => {
      const file = await new DelegatedFile(
        world,
        new NfsMount(world, process, PLACE, prng, "holder"),
      ).start();
      const steps = { write: () => file.write(session as Session) };
      return Object.fromEntries(this.files.map(({ name }) => [name, steps]));
    });
  }

  /** The first library client changes an ACL in every burst, and the second one reads it. */
  async addGuardedFile(): Promise<void> {
    const [writer, reader] = this.sessions.values();
    await this.add("owner of the guarded file", async () => {
      const file = await GuardedFile.open(this.world, writer as Session, reader as Session);
      return Object.fromEntries(this.files.map(({ name }) => [name, { change: () => file.change() }]));
    });
  }

  /** Resolves when the first library client has begun to write a file whose delegation is never returned. */
  async addUnwillingHolder(): Promise<UnwillingHolder> {
    const { world, prng } = this;
    const [session] = this.sessions.values();
    const mount = new NfsMount(world, this.processOf("unwilling holder"), PLACE, prng, "unwilling");
    return new UnwillingHolder(world, mount).start(session as Session);
  }

  private processOf(name: string): SimProcess {
    const { sim } = this.world;
    return new SimProcess(sim, new SimClock(sim, 1, 5_000), sim.seeds.stream(name));
  }

  private async add(name: string, connect: (process: SimProcess) => Promise<Client["steps"]>): Promise<void> {
    const process = this.processOf(name);
    this.all.push({ name, process, steps: await connect(process) });
  }

  private async library(process: SimProcess, first: 0 | 1 | 2): Promise<Client["steps"]> {
    const { streams, addresses } = this.world;
    const [counter, journal, notice] = this.files;
    const session = await connectOver(streams.clientNetwork(PLACE, process), process.runtime(), {
      nodes: [...addresses.slice(first), ...addresses.slice(0, first)],
      deadlineMs: TIMEOUT_MS,
      sessionTimeoutMs: TIMEOUT_MS,
    });
    this.sessions.set(process, counted(session, this.world.sim.tally));
    const open = (name: FileName) => session.open(`demo:/${name}`, { disposition: "open-if" });
    const handles = {
      counter: await open("counter"),
      journal: await open("journal"),
      notice: await open("notice"),
    };
    return {
      counter: { increment: () => counter.increment(handles.counter) },
      journal: Object.fromEntries(
        this.journalRoles[first].map((step) => [step, () => journal[step](handles.journal)]),
      ),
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

  /** Pauses a library client whose call is parked in the log, so that its replay comes late. Returns the node that has the call. */
  pauseParked(forUs: number): LeanNode | undefined {
    const { world } = this;
    const parked = [...(world.leader()?.state.pending() ?? [])];
    for (const [process, { id, owner }] of this.sessions) {
      if (!parked.some(({ sessionId }) => sessionId === id)) continue;
      process.pause(true);
      world.outages.begin("client paused", [], forUs, () => process.pause(false));
      return world.node(owner);
    }
    return undefined;
  }

  get sessionIds(): number[] {
    return [...this.sessions.values()].map(({ id }) => id);
  }

  unfinished(): string[] {
    return this.all.flatMap(({ doing }) => doing ?? []);
  }
}
