import assert from "node:assert/strict";
import { once } from "node:events";
import { CLUSTER_NAME } from "../../lab/addresses.js";
import type { Guest } from "../../lab/guest/guest.js";
import { mountNfs } from "../../lab/guest/nfs-mount.js";
import { useLab } from "../../lab/mocha.js";
import type { LabNode } from "../../lab/node.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { repeats } from "../../soak.js";
import { until } from "../../until.js";
import { mount, script } from "../client.js";
import { assertPosixCases, mountedGuest, NFS_PACKAGES, NfsClients } from "./client.js";
import { delegationCase } from "./delegations.js";

const KILLS = repeats(1, 10);
/** Nodes that a rolling restart takes. */
const RESTARTS = repeats(1, 3);
const KILL_PAUSE_MS = 2_000;
const CALLBACK_MS = 200;
const TIMED_MAX = 10;

const EVERYDAY = String.raw`
  mkdir -m 1777 everyday; cd everyday; df .
  cp -a /bin/echo .; test "$(/v4.2/everyday/echo runs)" = runs
  echo a long line >f; echo short >f; echo more >>f; test "$(cat /v4.2/everyday/f)" = $'short\nmore'
  dd if=/dev/urandom of=direct bs=64k count=2 oflag=direct; cmp direct /v4.2/everyday/direct
  python3 -c 'import mmap; f = open("f", "r+b"); m = mmap.mmap(f.fileno(), 0); m[0:1] = b"S"; m.close(); f.close()'
  grep -q Short /v4.2/everyday/f
  setpriv --reuid 1000 --regid 1000 --clear-groups sh -ec 'mkdir own; echo x >own/f; chmod 600 own/f; mv own/f own/g'
  test "$(stat -c '%u %g %a' /v4.2/everyday/own/g)" = '1000 1000 600'
  mkdir /part; mount -t nfs -o vers=4.1,nosuid,nodev,nconnect=2,nosharecache holdfast:/demo/everyday/own /part; cmp /part/g own/g; umount /part
  touch 'a:b\c' 'x.' 'ü'; test "$(ls /v4.2/everyday | wc -l)" = 7
  exec 3<f; cd ..; rm -r everyday; read -r line <&3; test "$line" = Short`;

/** Prints how many ACCESS and LOOKUP requests 90 changes have cost. Then another client adds a name that this one knows as missing. */
const ALONE_IN_DIRECTORY = String.raw`
import os, re
def asked():
    mount = open("/proc/self/mountstats").read().split(" /v4.1 ")[1]
    return sum(int(re.search(rf"\s{name}: (\d+)", mount)[1]) for name in ("ACCESS", "LOOKUP"))
os.mkdir("/v4.1/alone"); os.chdir("/v4.1/alone")
before = asked()
for n in range(30): open(f"{n}", "x").close(); os.rename(f"{n}", f"{n}.old"); os.remove(f"{n}.old")
print(asked() - before)
assert not os.path.exists("news")
open("/v4.2/alone/news", "x").close(); os.mkdir("lock")
assert os.path.exists("news")`;

describe("programs on NFS mounts of Linux 6.1 notice no failover", function () {
  this.timeout(900_000);
  const lab = useLab({ storage: "local", virtualIp: true, servesNfs: true }, NFS_PACKAGES);
  let guest: Guest;
  let clients: NfsClients;

  before(async () => {
    guest = await mountedGuest(lab());
    clients = await NfsClients.start(lab(), guest);
  });
  after(() => clients?.end());

  async function must(...words: string[]): Promise<void> {
    const { code, stdout, stderr } = await lab().cli(...words);
    assert.equal(code, 0, stdout + stderr);
  }

  it("everyday POSIX works between two clients, and locks answer as the local kernel's", () =>
    assertPosixCases(guest));

  it("everyday commands work, also for another user and on a mount of a directory with several connections", async () => {
    await script(guest, EVERYDAY, "/v4.1");
  });

  it("a client keeps its cache of a directory through its own changes, until another client makes one", async () => {
    const requests = Number(await guest.must(["python3", "-c", ALONE_IN_DIRECTORY]));
    assert.ok(requests < 15, `${requests} requests`);
  });

  it("the commands and metrics show the clients, and a transfer harms none", async () => {
    const shown = async (...words: string[]) => (await lab().cli(...words)).stdout;
    assert.match(await shown("sessions", "-o", "wide"), /Linux NFSv4\.1 nfs1/);
    assert.match(await shown("handles"), /demo:\/records/);
    assert.match(await shown("locks"), /to end +exclusive, advisory/);
    const node = await clients.serving();
    const metrics = await (await fetch(`http://${node.http}/metrics`)).text();
    assert.match(metrics, /nfs_clients\S* 2\n/);
    assert.match(metrics, /nfs_operations_total\{[^}]*operation="WRITE"/);
    const other = lab().nodes.find((each) => each !== node) as LabNode;
    await clients.pauseOf(
      () => must("transfer", "--node", node.name, "--to", other.name),
      () => {},
    );
    await clients.assertNothingLost();
  });

  it("a descriptor that opens nothing at the server outlives a kill", async () => {
    const program =
      'import os, sys; f = os.open("closed", os.O_PATH); print(flush=True); sys.stdin.read(); os.chmod(f"/proc/self/fd/{f}", 0o600)';
    await script(guest, "touch closed", "/v4.1");
    const { stdio, result } = guest.spawn(["python3", "-c", program], { cwd: "/v4.1" });
    await once(stdio, "data");
    const node = await clients.serving();
    await clients.pauseOf(
      () => node.kill(),
      () => node.start(),
    );
    stdio.end();
    assert.deepEqual([(await result).stderr, await script(guest, "stat -c %a /v4.2/closed")], ["", "600\n"]);
  });

  it("a kill pauses writes, opens and locks for at most 2 s, also if a third client dies with the node", async () => {
    const pauses: number[] = [];
    const median = () => pauses.toSorted((a, b) => a - b)[pauses.length >> 1] ?? NaN;
    // Two slow runs of three do not show that the median is too high.
    while (pauses.length < KILLS || (pauses.length < TIMED_MAX && median() > KILL_PAUSE_MS)) {
      const node = await clients.serving();
      await clients.vanishingClient(`third-${pauses.length}`);
      pauses.push(
        await clients.pauseOf(
          () => node.kill(),
          () => node.start(),
        ),
      );
    }
    console.log(`      pauses: ${pauses.join(", ")} ms`);
    assert.ok(median() <= KILL_PAUSE_MS);
    await clients.assertNothingLost();
  });

  it(`through kills (${KILLS}), a drain and graceful restarts (${RESTARTS})`, () =>
    clients.workThrough(async (outage) => {
      for (let kill = 0; kill < KILLS; kill++) {
        const node = await clients.serving();
        await outage(
          () => node.kill(),
          () => node.start(),
        );
      }
      const drained = await clients.serving();
      const drain = async () => {
        await must("drain", drained.name);
        await until("the virtual IP has left", WITHIN_MS, async () => (await clients.serving()) !== drained);
      };
      await outage(drain, () => must("uncordon", drained.name));
      // The host with the virtual IP goes first, for as long as it is one that has not had its turn.
      for (const left = new Set(lab().nodes); left.size > lab().nodes.length - RESTARTS; ) {
        const serving = await clients.serving();
        const node = left.has(serving) ? serving : ([...left][0] as LabNode);
        left.delete(node);
        await outage(
          () => node.stop(),
          () => node.start(),
        );
      }
    }));

  describe("with NFS delegations", () => {
    const POINTS = ["/v4.1", "/v4.2", "/smb"];

    // The cases count the requests of each mount.
    before(async () => {
      clients.end();
      await mount(guest, CLUSTER_NAME, "/smb");
    });

    it("a repeated open and a lock send no request", () => delegationCase(guest, ["counts", "/v4.1"]));

    for (const [title, words] of [
      ["the holder sees the changes of other clients, whose opens wait", ["changes", ...POINTS]],
      ["a blocking lock follows the unlock by", ["waiting_lock", "/v4.1", "/v4.2"]],
    ] as const)
      it(`${title} less than ${CALLBACK_MS} ms`, async () => {
        const times: number[] = [];
        // Without a callback no run is that fast, and on a busy machine not every run is.
        while (times.length < TIMED_MAX && Math.min(...times) >= CALLBACK_MS)
          times.push(Number(await delegationCase(guest, words)));
        console.log(`      ${times.join(", ")} ms`);
        assert.ok(Math.min(...times) < CALLBACK_MS);
      });

    for (const fault of ["kill", "stop"] as const)
      it(`local locks outlive a ${fault} during a recall`, async () => {
        const node = await clients.serving();
        await delegationCase(guest, ["fault_in_recall", "/v4.1", "/v4.2"], () => node[fault]());
        node.start();
        await lab().untilReady();
      });

    it("a second mount of the holder reads what the first has written, and meets its locks", async () => {
      await mountNfs(guest, `${CLUSTER_NAME}:/demo`, "/read-only", ["vers=4.1", "ro"]);
      await delegationCase(guest, ["two_mounts", "/v4.1", "/read-only"]);
    });

    it("an operator sees a delegation, and ends it", () =>
      delegationCase(guest, ["revoked", "/v4.1", "/v4.2"], async (name) => {
        const { stdout } = await lab().cli("handles", "-o", "json");
        const { items } = JSON.parse(stdout) as { items: Record<string, string>[] };
        const row = items.find(({ path, lease }) => path === name && lease === "R NFS delegation");
        await must("handles", "close", row?.["handle"] ?? assert.fail(stdout), "--reason", "test");
      }));
  });
});
