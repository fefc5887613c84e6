import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CLUSTER_NAME } from "../lab/addresses.js";
import type { Guest } from "../lab/guest/guest.js";
import type { Lab } from "../lab/lab.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { bash, mount } from "./client.js";
import { isClean } from "./errors.js";
import { MAKE_TREE, type Program, PROGRAMS, type Round } from "./programs.js";
import { callsOf, strace } from "./trace.js";

/** The options beyond the manual's. SQLite needs `nobrl`, which would hide the locks of the other programs from the server. */
const MOUNTS = {
  "/plain": [],
  "/sealed": ["seal"],
  "/plain-nobrl": ["nobrl"],
  "/sealed-nobrl": ["seal", "nobrl"],
};

/** Runs all programs at once at the virtual IP, round after round, by turns on two mounts. */
export class Workload {
  #rounds: Round[] = [];
  readonly #turns = new Map<string, number>();
  readonly #tree: string;

  private constructor(
    private readonly lab: Lab,
    private readonly guest: Guest,
    private readonly points: readonly [string, string],
    private readonly programs: Readonly<Record<string, Program>>,
    private readonly moreCalls: readonly string[],
  ) {
    this.#tree = join(guest.shared, "tree");
  }

  /** On a plain and an encrypted SMB mount. */
  static async mount(lab: Lab, guest: Guest): Promise<Workload> {
    for (const [point, options] of Object.entries(MOUNTS))
      await mount(guest, CLUSTER_NAME, point, ...options);
    return Workload.on(lab, guest, ["/sealed", "/plain"], PROGRAMS);
  }

  static async on(
    lab: Lab,
    guest: Guest,
    points: readonly [string, string],
    programs: Readonly<Record<string, Program>>,
    moreCalls: readonly string[] = [],
  ): Promise<Workload> {
    const workload = new Workload(lab, guest, points, programs, moreCalls);
    // Linux makes one name at a time in a directory: in a common one, a program would wait for all others.
    await guest.must(["mkdir", ...Object.keys(programs)], { cwd: points[1] });
    await lab.client.must(bash(MAKE_TREE), { env: { TREE: workload.#tree } });
    return workload;
  }

  /** Works until `meanwhile` has ended. A program whose last round has met an error then gets one more. */
  async during(meanwhile: () => Promise<unknown>): Promise<Round[]> {
    this.#rounds = [];
    let isOver = false;
    const repeat = async (program: string) => {
      for (let isLast = false; !isLast; ) {
        const wasOver = isOver;
        const round = await this.#run(program);
        this.#rounds.push(round);
        isLast = wasOver || (isOver && isClean(round));
      }
    };
    const running = [...Object.keys(this.programs).map(repeat), meanwhile().finally(() => (isOver = true))];
    await Promise.allSettled(running);
    await Promise.all(running);
    return this.#rounds;
  }

  /** Waits until a further round has succeeded. */
  async progress(): Promise<void> {
    const before = this.#rounds.length;
    await until("a round succeeds", WITHIN_MS, () =>
      this.#rounds.slice(before).some(({ result }) => result.code === 0),
    );
  }

  /** Waits until the server has answered on every mount. */
  async reconnected(): Promise<void> {
    const ask = ["stat", "--file-system", ...Object.keys(MOUNTS)];
    await until("all mounts answer", WITHIN_MS, () => this.guest.must(ask));
  }

  /** What is wrong on the storage with a round that has succeeded; empty: nothing. */
  async check({ program, name }: Round): Promise<string> {
    const { code, stdout, stderr } = await this.lab.nodes[0].host.run(
      bash(this.programs[program]?.check ?? ""),
      {
        cwd: join(this.lab.mountPoint, "demo", name),
        env: { TREE: this.#tree },
      },
    );
    return code === 0 ? "" : `${name} is wrong on the storage: ${stdout}${stderr}`;
  }

  async #run(program: string): Promise<Round> {
    const turn = this.#turns.get(program) ?? 0;
    this.#turns.set(program, turn + 1);
    const name = `${program}/${turn}`;
    const [a, b] = turn % 2 === 0 ? this.points : this.points.toReversed();
    const env = { A: `${a}/${name}`, B: `${b}/${name}`, NOBRL: `${a}-nobrl/${name}`, TREE: this.#tree };
    const trace = join(this.guest.shared, name.replace("/", "-"));
    const command = [
      ...strace(trace, this.moreCalls),
      ...bash(`mkdir $A; cd $A; ${this.programs[program]?.run}`),
    ];
    const result = await this.guest.run(command, { env: { ...env, LC_ALL: "C" }, timeoutMs: Infinity });
    const calls = callsOf(readFileSync(trace, "utf8"));
    if (calls.length === 0) throw new Error(`strace has recorded nothing of ${name}: ${result.stderr}`);
    return { program, name, result, calls };
  }
}
