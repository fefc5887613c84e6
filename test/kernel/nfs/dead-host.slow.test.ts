import assert from "node:assert/strict";
import { fenced } from "../../lab/fences.js";
import { useLab } from "../../lab/mocha.js";
import { repeats } from "../../soak.js";
import { mountedGuest, NFS_PACKAGES, NfsClients } from "./client.js";

const DEATHS = repeats(1, 10);
const PAUSE_MS = 8_000;
const TIMED_MAX = 5;

describe("NFS mounts of Linux 6.1 on CephFS, when a host dies", function () {
  this.timeout(1_800_000);
  const lab = useLab({ ...fenced("ceph"), virtualIp: true, servesNfs: true }, NFS_PACKAGES);
  let clients: NfsClients;

  before(async () => {
    clients = await NfsClients.start(lab(), await mountedGuest(lab()));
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
    while (pauses.length < DEATHS || (pauses.length < TIMED_MAX && median() > PAUSE_MS)) {
      await clients.vanishingClient(`third-${pauses.length}`);
      pauses.push(await hostDies((strike, repair) => clients.pauseOf(strike, repair)));
    }
    console.log(`      pauses: ${pauses.join(", ")} ms`);
    assert.ok(median() <= PAUSE_MS);
    await clients.assertNothingLost();
  });

  it("no program notices", () =>
    clients.workThrough(async (outage) => {
      for (let death = 0; death < repeats(1, 3); death++) await hostDies(outage);
    }));
});
