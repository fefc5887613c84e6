import type { Entries, ObjectKey } from "../../../src/client/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { expected, Mistake, transferKeys } from "./group-program.js";
import { KEPT_TASKS, ObjectServer, swap, valueOf } from "./object-server.js";
import { ObjectsOracle } from "./objects-oracle.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

export const OBJECT_SITUATIONS = ["alarm rang", "object followed its key", "update failed with its commit"];

const REGISTERS = Array.from({ length: 4 }, (_, i) => `register/${i}`);
const TIMERS = Array.from({ length: 6 }, (_, i) => `timer/${i}`);
/** The longest pause before a task is called again or passed on is 30 s, and the default lease comes on top. */
const BOUND_US = 60 * SECOND_US;

export const hasObjects = (seed: number) => seed >= 1_000 && seed % 3 === 2;

/** Three servers on objects, with updates, alarms and kept tasks. They are harmed as those on `own` are. */
export class Objects {
  private readonly oracle: ObjectsOracle;
  private readonly servers = new Map<string, ObjectServer>();
  private lives = 0;
  private serials = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.oracle = new ObjectsOracle(world);
  }

  start(): void {
    for (const name of ["j1", "j2", "j3"]) this.startServer(name);
    this.world.follow(this.sendCalls());
  }

  private startServer(name: string): void {
    const prng = this.world.sim.seeds.stream(`${name}.${++this.lives}`);
    this.servers.set(
      name,
      new ObjectServer(name, this.world, prng, this.oracle, () => this.startServer(name)),
    );
  }

  /** The server that has the key, as far as the leader knows, or else any. */
  private serverOf(key: string): ObjectServer {
    const owner = this.world.leader()?.state.key(key)?.owner;
    return this.servers.get(owner ?? "") ?? this.prng.pick([...this.servers.values()]);
  }

  private use(server: ObjectServer, key: string, work: (key: ObjectKey) => Promise<unknown>): void {
    this.world.follow(server.call(() => server.objects.use(key, (_, own) => work(own))).catch(expected));
  }

  private async sendCalls(): Promise<void> {
    const { world, prng } = this;
    for (; !this.oracle.isCalm; await world.pause(prng.exponential(0.2 * SECOND_US))) {
      const name = prng.pick(prng.chance(0.15) ? TIMERS : REGISTERS);
      const server = this.serverOf(prng.chance(0.8) ? name : "");
      if (TIMERS.includes(name)) this.use(server, name, (key) => this.setAlarm(server, key));
      else
        for (let calls = prng.pick([1, 4]); calls > 0; calls--)
          this.use(server, name, (key) => this.call(server, key));
    }
  }

  /** The entry says that an alarm is owed. */
  private setAlarm({ process }: ObjectServer, key: ObjectKey): Promise<void> {
    const atMs = process.runtime().clock.wallMs() + this.prng.below(8_000);
    return key.update((entries) => void key.setAlarm(entries.set("due", atMs).get<number>("due") ?? 0));
  }

  private async call(server: ObjectServer, key: ObjectKey): Promise<void> {
    const { prng, world } = this;
    await server.dawdle();
    // It goes on after its function has ended, and perhaps its object.
    if (prng.chance(0.1))
      world.follow(server.sleep(prng.below(2 * SECOND_US)).then(() => this.operate(key).catch(expected)));
    await this.operate(key);
  }

  private async operate(key: ObjectKey): Promise<void> {
    const how = this.prng.pick(["write", "write", "read", "read in a change", "throw"]);
    const serial = ++this.serials;
    const call = this.oracle.begins(key.key, how === "write" ? serial : 0);
    const change = (entries: Entries) => {
      call.seen = how === "read in a change" ? valueOf(entries) : swap(entries, serial);
      if (how === "throw") throw new Mistake();
    };
    if (how === "read") call.seen = valueOf(key.entries);
    else
      await key.update(change).catch((error: unknown) => {
        if (error instanceof Mistake) return;
        if (call.seen >= 0) this.world.sim.tally.situation("update failed with its commit");
        throw error;
      });
    call.returnUs = this.world.sim.nowUs;
  }

  disturb(): void {
    const { world, prng } = this;
    const key = prng.pick([...REGISTERS, ...TIMERS, ...KEPT_TASKS]);
    const server = this.serverOf(key);
    // A fault does the most harm to an update that is in flight.
    if (!KEPT_TASKS.includes(key))
      this.use(server, key, (own) => (TIMERS.includes(key) ? this.setAlarm(server, own) : this.operate(own)));
    world.follow(world.pause(prng.below(1_500)).then(() => server.disturb(prng)));
    if (prng.chance(0.3))
      transferKeys(world, prng, { ...prng.pick([{ node: server.name }, { key }]), force: prng.chance(0.3) });
  }

  /** The faults are over. Without any call, each alarm rings and each task runs. Then each register is read once more. */
  async check(): Promise<void> {
    const { world } = this;
    this.oracle.isCalm = true;
    await world.within(BOUND_US, "no alarm is lost", () => this.owedAlarms());
    await world.within(BOUND_US, "kept tasks run", () => this.idleTasks());
    const unread = new Set(REGISTERS);
    let nextUs = 0;
    await world.within(BOUND_US, "every object is served", () => {
      if (world.sim.nowUs >= nextUs)
        for (const name of unread) {
          nextUs = world.sim.nowUs + SECOND_US;
          this.use(this.serverOf(name), name, async (key) => {
            const call = this.oracle.begins(name);
            call.seen = await key.update(valueOf);
            call.returnUs = world.sim.nowUs;
            unread.delete(name);
          });
        }
      return world.leader() ? [...unread].map((name) => `${name} is not served`) : ["nobody leads"];
    });
    for (const key of REGISTERS) {
      const [last] = world.leader()?.state.entriesOfKey(key, "value") ?? [];
      this.oracle.check(key, Number(Buffer.from(last?.value ?? []).toString()));
    }
  }

  private owedAlarms(): string[] {
    const state = this.world.leader()?.state;
    const isOwed = (key: string) => !state || state.entryBytes(key, "due") > 0 || state.key(key)?.alarmMs;
    return TIMERS.filter(isOwed).map((key) => `the alarm of ${key} has not rung`);
  }

  private idleTasks(): string[] {
    const works = (key: string) =>
      [...this.servers.values()].some(
        ({ working, process }) => process.alive && working.get(key)?.signal.aborted === false,
      );
    return KEPT_TASKS.filter((key) => !works(key)).map((key) => `${key} does not run`);
  }
}
