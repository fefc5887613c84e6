import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { VIRTUAL_IP } from "../lab/addresses.js";
import { Guest } from "../lab/guest/guest.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { itInSoak, repeats } from "../soak.js";
import { until } from "../until.js";
import { describeBasics } from "./basics.js";
import { onStorage, PACKAGES } from "./client.js";
import { isClean, type Outage, unlistedErrors } from "./errors.js";
import { type Round, UNANSWERED } from "./programs.js";
import { lockedByRival } from "./rival.js";
import { withSlowCommits } from "./slow-commits.js";
import { Workload } from "./workload.js";
import { Writer } from "./writer.js";

const KILLS = repeats(1, 10);
const KILL_STALL_MS = 5_000;
const STALL_MS = 15_000;

describe("programs on Linux 6.1 mounts of the virtual IP keep their bytes and locks", function () {
  this.timeout(600_000);
  const lab = useLab({ storage: "local", virtualIp: true }, PACKAGES);
  let guest: Guest;
  let workload: Workload;
  let writers: Writer[] = [];
  let outages: Outage[];

  before(async () => {
    guest = await Guest.start(lab().network, { kernel: "uml" });
    await lab().untilReady();
    workload = await Workload.mount(lab(), guest);
    writers = ["plain", "sealed"].map((name) => new Writer(guest, `/${name}`, `${name}-records`));
    await writersGoOn();
  });

  after(() => {
    for (const writer of writers) writer.end();
  });

  const writersGoOn = () => Promise.all(writers.map((writer) => writer.progress()));
  const guestMs = async () => Number(await guest.must(["date", "+%s%3N"]));
  const owner = () => until("a host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner());

  async function must(...words: string[]): Promise<void> {
    const { code, stdout, stderr } = await lab().cli(...words);
    assert.equal(code, 0, stdout + stderr);
  }

  /** The work has to go on before the repair. */
  async function outage(strike: () => Promise<unknown>, repair: () => unknown): Promise<void> {
    await workload.progress();
    const fromMs = await guestMs();
    await strike();
    await writersGoOn();
    await workload.progress();
    await repair();
    await lab().untilReady();
    await workload.reconnected();
    outages.push({ fromMs, toMs: await guestMs() });
  }

  async function workThrough(faults: () => Promise<unknown>, stallMs: number): Promise<Round[]> {
    outages = [];
    for (const writer of writers) writer.longestMs = 0;
    let rounds: Round[] = [];
    const names = writers.map(({ name }) => name);
    const lostLocks = await lockedByRival(lab(), names, async () => (rounds = await workload.during(faults)));
    const succeeded = rounds.filter(isClean);
    const calls = rounds.flatMap((round) => round.calls);
    const longestMs = calls.reduce((ms, { fromMs, toMs }) => Math.max(ms, toMs - fromMs), 0);
    const writersMs = Math.max(...writers.map((writer) => writer.longestMs));
    console.log(
      `      ${succeeded.length} of ${rounds.length} rounds without an error; longest call ${Math.round(longestMs)} ms, longest record ${Math.round(writersMs)} ms`,
    );
    const problems = rounds.flatMap((round) => unlistedErrors(round, outages));
    for (const round of succeeded) problems.push(await workload.check(round));
    // Linux's pause of 3 s and the wait for its forgotten handles leave little of a kill's bound, so one outage may miss it.
    const slow = calls.filter(({ fromMs, toMs }) => toMs - fromMs > stallMs);
    const missed = new Set(slow.map(({ toMs }) => outages.filter(({ fromMs }) => fromMs < toMs).length));
    if (missed.size > 1 || longestMs > STALL_MS) problems.push(...slow.map(({ line }) => `stall: ${line}`));
    if (writersMs > stallMs) problems.push(`stall: a record took ${writersMs} ms`);
    assert.equal(problems.filter((problem) => problem !== "").join("\n"), "");
    assert.deepEqual(lostLocks, []);
    for (const { name, acknowledged } of writers)
      assert.equal(readFileSync(onStorage(lab(), name), "utf8").slice(0, acknowledged.length), acknowledged);
    return rounds;
  }

  function assertAllCompleted(rounds: readonly Round[]): void {
    const unanswered = rounds.filter(({ result }) => result.stdout.includes(UNANSWERED));
    assert.deepEqual(
      unanswered.map(({ name }) => name),
      [],
    );
  }

  describeBasics(lab, () => guest);

  it("through slow commits", () => withSlowCommits(lab(), () => workThrough(async () => {}, STALL_MS)));

  it(`through kills (${KILLS})`, () =>
    workThrough(async () => {
      for (let kill = 0; kill < KILLS; kill++) {
        const node = await owner();
        await outage(
          () => node.kill(),
          () => node.start(),
        );
      }
    }, KILL_STALL_MS));

  // In CI, a mount goes through the rolling upgrade of shared-storage/deploy.
  itInSoak("through a graceful restart of each node", async () => {
    const restartAll = async () => {
      // The host with the virtual IP goes first, for as long as it is one that has not had its turn.
      for (const left = new Set(lab().nodes); left.size > 0; ) {
        const serving = await owner();
        const node = left.has(serving) ? serving : ([...left][0] as LabNode);
        left.delete(node);
        await outage(
          () => node.stop(),
          () => node.start(),
        );
      }
    };
    assertAllCompleted(await workThrough(restartAll, STALL_MS));
  });

  it("through a drain", async () => {
    const node = await owner();
    const drain = async () => {
      await must("drain", node.name);
      await node.untilReady();
      await until("the virtual IP has left", WITHIN_MS, async () => (await owner()) !== node);
    };
    assertAllCompleted(await workThrough(() => outage(drain, () => must("uncordon", node.name)), STALL_MS));
  });

  it("through a silent host", async () => {
    const node = await owner();
    await workThrough(
      () =>
        outage(
          () => node.die(),
          () => node.thaw(),
        ),
      STALL_MS,
    );
  });

  /** The worst order: the kernel sends packets from the virtual IP, with their ARP requests, and only then keepalived runs. */
  async function wakeUp(node: LabNode): Promise<void> {
    const { host } = node;
    await host.cable("up");
    for (let request = 0; request < 5; request++) {
      await host.must(["ip", "neighbour", "flush", "dev", "eth0"]);
      await host.run(["curl", "--max-time", "1", "--interface", VIRTUAL_IP, guest.host.address]);
      assert.match(await host.must(["ss", "-Hltn", "sport = :445"]), /^LISTEN +0/, "it has drawn a mount");
    }
    await node.thaw();
  }

  itInSoak("through a silent host that wakes up with the virtual IP", async () => {
    const node = await owner();
    await workThrough(
      () =>
        outage(
          () => node.die(),
          () => wakeUp(node),
        ),
      STALL_MS,
    );
  });
});
