import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CLUSTER_NAME, NFS_PORT, VIRTUAL_IP } from "../../lab/addresses.js";
import type { Guest } from "../../lab/guest/guest.js";
import { mountNfs, nfsClientPrograms, startNfsClient } from "../../lab/guest/nfs-mount.js";
import type { KernelKind } from "../../lab/guest/kernels.js";
import type { Lab } from "../../lab/lab.js";
import { CHECKOUT } from "../../lab/network.js";
import type { LabNode } from "../../lab/node.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { NfsTalker, overTcp } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import { repeats, seedOr } from "../../soak.js";
import { until } from "../../until.js";
import { PACKAGES } from "../client.js";
import { errorsOf } from "../errors.js";
import type { Round } from "../programs.js";
import { NFS_CALLS } from "../trace.js";
import { Workload } from "../workload.js";
import { Writer, writerRepeating } from "../writer.js";
import { NFS_PROGRAMS } from "./programs.js";

export const NFS_PACKAGES = { ...PACKAGES, ...nfsClientPrograms(), python3: "python3" };

/** To a server, the mounts of two minor versions are two clients. */
const POINTS = ["/v4.1", "/v4.2"] as const;

/** What Linux sends when it makes a client id or a session, ends its reclaims, or doubts its state. */
const RECOVERY = /^\s*(EXCHANGE_ID|CREATE_SESSION|RECLAIM_COMPLETE|TEST_STATEID): \d+/gm;

/** For each line of input: fails to lock the writer's file, and opens and locks another. */
const RIVAL = String.raw`
  use Fcntl qw(:DEFAULT :flock); $| = 1;
  while (<STDIN>) {
    sysopen(my $held, $ARGV[0], O_RDWR) or die "open: $!";
    flock($held, LOCK_EX | LOCK_NB) and die "the writer has lost its lock"; $!{EWOULDBLOCK} or die "flock: $!";
    sysopen(my $free, "$ARGV[0].free", O_RDWR | O_CREAT) or die "open: $!"; flock($free, LOCK_EX) or die "flock: $!";
    close $free or die "close: $!"; close $held or die "close: $!";
    print "\n";
  }`;

/** Also without a fault: SQLite polls for its locks, a clone tries what is there already or at another mount, and fio to reserve space. */
const ORDINARY = [
  /F_SETLK,.* EAGAIN/,
  /mkdir\("clone\/.* EEXIST/,
  / link\(.* EXDEV/,
  /fallocate\(.* EOPNOTSUPP/,
];

/** A guest with the manual's mount line, for 4.1 and for 4.2. */
export async function mountedGuest(lab: Lab, kernel: KernelKind = "uml"): Promise<Guest> {
  const guest = await startNfsClient(lab.network, 1, kernel);
  await lab.untilReady();
  const page = readFileSync(join(CHECKOUT, "docs", "clients", "nfs.md"), "utf8");
  const options =
    /^mount -t nfs -o (\S+) NAME:/m.exec(page)?.[1] ?? assert.fail("docs/clients/nfs.md has no mount line");
  for (const point of POINTS)
    await mountNfs(guest, `${CLUSTER_NAME}:/demo`, point, [options.replace("4.1", point.slice(2))]);
  return guest;
}

export async function assertPosixCases(guest: Guest, steps = repeats(300, 10_000)): Promise<void> {
  const env = { SEED: String(seedOr(1)), STEPS: String(steps) };
  const input = readFileSync(join(CHECKOUT, "test", "kernel", "nfs", "posix.py"), "utf8");
  const printed = await guest.must(["python3", "-", ...POINTS], { env, input, timeoutMs: Infinity });
  const results = Object.entries(JSON.parse(printed) as Record<string, string>);
  assert.deepEqual(Object.fromEntries(results.filter(([, result]) => result !== "ok")), {
    name_that_is_not_utf8: "EINVAL",
  });
  assert.equal(results.length, 21);
}

/** Two clients at the virtual IP: one writes under a lock, and the other opens and locks. */
export class NfsClients {
  private constructor(
    private readonly lab: Lab,
    private readonly guest: Guest,
    private readonly workload: Workload,
    private readonly writer: Writer,
    private readonly rival: Writer,
    private readonly recoveries: string,
  ) {}

  static async start(lab: Lab, guest: Guest, programs = NFS_PROGRAMS): Promise<NfsClients> {
    const workload = await Workload.on(lab, guest, POINTS, programs, NFS_CALLS);
    const writer = new Writer(guest, POINTS[0], "records", writerRepeating([]));
    await writer.progress();
    const rival = new Writer(guest, POINTS[1], "records", RIVAL);
    await rival.progress();
    return new NfsClients(lab, guest, workload, writer, rival, await recoveriesOf(guest));
  }

  end(): void {
    this.rival.end();
    this.writer.end();
  }

  serving(): Promise<LabNode> {
    return until("a host has the virtual IP", WITHIN_MS, () => this.lab.virtualIpOwner());
  }

  /** The longest that either client has waited through a fault. Both have to go on before the repair. */
  async pauseOf(strike: () => Promise<unknown>, repair: () => unknown): Promise<number> {
    const both = [this.writer, this.rival];
    const goOn = () => Promise.all(both.map((each) => each.progress()));
    await goOn();
    for (const each of both) each.longestMs = 0;
    await strike();
    await goOn();
    const pauseMs = Math.max(...both.map(({ longestMs }) => longestMs));
    await repair();
    await this.lab.untilReady();
    return Math.round(pauseMs);
  }

  /** A third client, which has the clients' files open and another one locked, and will never be heard of again. */
  async vanishingClient(name: string): Promise<void> {
    const talker = await new NfsTalker(() => overTcp(NFS_PORT, VIRTUAL_IP), name).mount();
    for (const shared of ["records", "records.free"])
      await until(
        "its delegation is returned",
        WITHIN_MS,
        async () => (await talker.statusOn(talker.root, ops.open(shared))) === "OK",
      );
    const own = await talker.create(name);
    await talker.on(own.fh, ops.lock(own.stateid));
    await talker.disconnect();
  }

  /** Runs all programs through `faults`. No system call may fail, and nothing may be lost or recovered. */
  async workThrough(faults: (outage: NfsClients["pauseOf"]) => Promise<unknown>): Promise<void> {
    const { workload } = this;
    const pauses: number[] = [];
    const rounds = await workload.during(() =>
      faults(async (strike, repair) => {
        await workload.progress();
        pauses.push(await this.pauseOf(strike, repair));
        return pauses.at(-1) ?? 0;
      }),
    );
    const calls = rounds.reduce((sum, round) => sum + round.calls.length, 0);
    console.log(
      `      ${rounds.length} rounds, ${calls} system calls; pauses under this load: ${pauses.join(", ")} ms`,
    );
    const problems = rounds.flatMap(failuresOf);
    for (const round of rounds) if (round.result.code === 0) problems.push(await workload.check(round));
    assert.equal(problems.filter((problem) => problem !== "").join("\n"), "");
    await this.assertNothingLost();
  }

  async assertNothingLost(): Promise<void> {
    const { lab, writer } = this;
    const read = ["dd", `if=${join(lab.mountPoint, "demo", "records")}`, "iflag=direct", "bs=1M"];
    await writer.whilePaused(async () =>
      assert.equal(await lab.nodes[0].host.must(read), writer.acknowledged),
    );
    assert.equal(await recoveriesOf(this.guest), this.recoveries);
  }
}

function failuresOf(round: Round): string[] {
  const { name, result } = round;
  const failed = errorsOf(round).filter(({ line }) => !ORDINARY.some((pattern) => pattern.test(line)));
  const exit = result.code === 0 ? [] : [`${name} has failed: ${result.stdout}${result.stderr}`];
  return [...failed.map(({ line }) => `${name}: ${line}`), ...exit];
}

async function recoveriesOf(guest: Guest): Promise<string> {
  const counts = (await guest.must(["cat", "/proc/self/mountstats"])).match(RECOVERY) ?? [];
  assert.equal(counts.length, 4 * POINTS.length);
  return counts.map((line) => line.trim()).join("\n");
}
