import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "../../src/client/index.js";
import { CLUSTER_NAME } from "../lab/addresses.js";
import { Guest, type GuestJob } from "../lab/guest/guest.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { mount, PROGRAMS } from "./client.js";

const KILLS = 10;
const KILL_STALL_MS = 5_000;
const STALL_MS = 15_000;

/**
 * Locks a file, then writes and syncs one record for each line of input, and prints its number. It repeats after EAGAIN, which
 * the client raises by itself (docs/smb.md); any other error ends it.
 */
const WRITER = String.raw`
  use Fcntl qw(:DEFAULT :flock); use IO::Handle; $| = 1;
  sysopen(my $file, "/mnt/records", O_RDWR | O_CREAT) or die "open: $!";
  flock($file, LOCK_EX) or die "flock: $!";
  for (my $n = 0; <STDIN>; $n++) {
    until (sysseek($file, 8 * $n, 0) && syswrite($file, sprintf("%7d\n", $n)) && $file->sync) {
      $!{EAGAIN} or die "write: $!";
      select(undef, undef, undef, 0.05);
    }
    print "$n\n";
  }`;

describe("a Linux mount of the virtual IP keeps its bytes and its lock", function () {
  this.timeout(600_000);
  const lab = useLab({ storage: "local", virtualIp: true }, PROGRAMS);
  let writer: GuestJob;
  let ended = "";
  const acknowledged = { count: 0, atMs: 0, longestMs: 0 };

  before(async () => {
    const guest = await Guest.start(lab().network, { kernel: "uml" });
    await lab().untilReady();
    await mount(guest, CLUSTER_NAME, "/mnt");
    writer = guest.spawn(["perl", "-e", WRITER], { timeoutMs: Infinity });
    writer.result.then(
      ({ stderr }) => (ended = `the writer has ended: ${stderr}`),
      () => undefined,
    );
    writer.stdio.on("data", () => {
      const nowMs = performance.now();
      acknowledged.count += 1;
      acknowledged.longestMs = Math.max(acknowledged.longestMs, nowMs - acknowledged.atMs);
      acknowledged.atMs = nowMs;
      setTimeout(() => writer.stdio.writable && writer.stdio.write("\n"), 20);
    });
    writer.stdio.write("\n");
    await writes();
  });

  after(() => writer.stdio.end());

  async function writes(): Promise<void> {
    const before = acknowledged.count;
    await until("the writer goes on", WITHIN_MS, () => ended !== "" || acknowledged.count >= before + 3);
    assert.equal(ended, "");
  }

  /** Strikes the host with the virtual IP, and answers the longest time between two acknowledgements. */
  async function stallOf(
    strike: (node: LabNode) => Promise<unknown>,
    repair: (node: LabNode) => unknown,
  ): Promise<number> {
    await lab().untilReady();
    const node = await until("a host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner());
    await writes();
    acknowledged.longestMs = 0;
    await strike(node);
    await writes();
    const stallMs = Math.round(acknowledged.longestMs);
    await repair(node);
    await lab().untilReady();
    const { count } = acknowledged;
    const records = Array.from({ length: count }, (_, n) => `${`${n}`.padStart(7)}\n`).join("");
    const stored = readFileSync(node.host.path(`${lab().mountPoint}/demo/records`), "utf8");
    assert.equal(stored.slice(0, records.length), records);
    return stallMs;
  }

  afterEach(async () => {
    const rival = await connect({ nodes: lab().endpoints, deadlineMs: WITHIN_MS });
    const handle = await rival.open("demo:/records", { access: "read" });
    assert.equal(await handle.tryLock({ offset: 0, length: 1 }), false, "the mount still has its lock");
    await rival.close();
  });

  it(`through ${KILLS} kills`, async () => {
    const stalls: number[] = [];
    for (let kill = 0; kill < KILLS; kill++)
      stalls.push(
        await stallOf(
          (node) => node.kill(),
          (node) => node.start(),
        ),
      );
    console.log(`      stalls in ms: ${stalls.join(" ")}`);
    assert.ok(Math.max(...stalls) <= KILL_STALL_MS);
  });

  async function must(...words: string[]): Promise<void> {
    const { code, stdout, stderr } = await lab().cli(...words);
    assert.equal(code, 0, stdout + stderr);
  }

  const FAULTS: Record<string, Parameters<typeof stallOf>> = {
    "a graceful restart": [(node) => node.stop(), (node) => node.start()],
    "a drain": [({ name }) => must("drain", name), ({ name }) => must("uncordon", name)],
    "a silent host": [(node) => node.die(), (node) => node.thaw()],
  };
  for (const [name, fault] of Object.entries(FAULTS))
    it(`through ${name}`, async () => {
      const stallMs = await stallOf(...fault);
      console.log(`      stall: ${stallMs} ms`);
      assert.ok(stallMs <= STALL_MS);
    });
});
