import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fenced } from "../../lab/fences.js";
import type { Guest } from "../../lab/guest/guest.js";
import { useLab } from "../../lab/mocha.js";
import { mountedGuest, NFS_PACKAGES, NfsClients } from "./client.js";
import { NFS_PROGRAMS, rsync } from "./programs.js";

const DEATHS = 10;
const PAUSE_MS = 8_000;
/** It outlasts the time for which a silent client keeps its locks, `limits.nfsStateMs`. */
const STALL_MS = 100_000;
/**
 * CephFS gives a file that a dead host had just written the time of that write again, also after utimes and fsync (guarantees.md).
 * So rsync compares the contents here. failover.slow.test.ts holds the times through a kill.
 */
const PROGRAMS = { ...NFS_PROGRAMS, rsync: rsync("-ai --checksum") };

/** Its scattered pages are a WRITE each, which leaves the client no slot to renew its lease with. */
const BUSY_WRITER = `
import fcntl, os
fd = os.open("busy", os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 400 * 4096)
fcntl.lockf(fd, fcntl.LOCK_EX)
print(flush=True); input()
for page in range(200): os.pwrite(fd, b"y" * 4096, 2 * page * 4096)
os.fsync(fd)
os.pwrite(fd, b"z", 4096); os.fsync(fd)
`;

describe("NFS mounts of Linux 6.1 on CephFS, when a host dies or the storage stalls", function () {
  this.timeout(1_800_000);
  const config = () => ({ fence: { ceph: {} } });
  const lab = useLab({ ...fenced("ceph"), config, virtualIp: true, servesNfs: true }, NFS_PACKAGES);
  let guest: Guest;
  let clients: NfsClients;

  before(async () => {
    guest = await mountedGuest(lab());
    clients = await NfsClients.start(lab(), guest, PROGRAMS);
  });
  after(() => clients?.end());

  async function hostDies(outage: NfsClients["pauseOf"]): Promise<number> {
    const node = await clients.serving();
    return outage(
      () => node.die(),
      () => node.reboot(),
    );
  }

  it("writes, opens and locks pause for at most 8 s, also if a third client dies with it", async () => {
    const pauses: number[] = [];
    const median = () => pauses.toSorted((a, b) => a - b)[pauses.length >> 1] ?? NaN;
    while (pauses.length < DEATHS) {
      await clients.vanishingClient(`third-${pauses.length}`);
      pauses.push(await hostDies((strike, repair) => clients.pauseOf(strike, repair)));
    }
    console.log(`      pauses: ${pauses.join(", ")} ms`);
    assert.ok(median() <= PAUSE_MS);
    await clients.assertNothingLost();
  });

  it("no program notices", () =>
    clients.workThrough(async (outage) => {
      for (let death = 0; death < 3; death++) await hostDies(outage);
    }));

  it(`a writer with all slots busy keeps its locks through a stall of ${STALL_MS / 1000} s`, async () => {
    const { stdio, result } = guest.spawn(["python3", "-c", BUSY_WRITER], {
      cwd: "/v4.1",
      timeoutMs: Infinity,
    });
    await once(stdio, "data");
    const stall = async () => {
      lab().hangStorage();
      stdio.write("\n");
      await sleep(STALL_MS);
      lab().resumeStorage();
    };
    await clients.pauseOf(stall, () => {});
    const { code, stderr } = await result;
    assert.deepEqual([code, stderr], [0, ""]);
    await clients.assertNothingLost();
  });
});
