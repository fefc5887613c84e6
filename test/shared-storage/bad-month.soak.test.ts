import { Prng } from "../../src/testing/sim/prng.js";
import type { DeploymentOptions } from "../lab/deployment.js";
import { nfsClientPrograms } from "../lab/guest/nfs-mount.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { seedOr } from "../soak.js";
import { type Event, EVENTS } from "./bad-month/events.js";
import { Month, PROGRAMS } from "./bad-month/month.js";

const KINDS = Object.keys(EVENTS).length;
const SITES: [where: string, events: number, options: DeploymentOptions][] = [
  ["CephFS elsewhere", 30, { storage: "ceph" }],
  ["Ceph on the same hosts", KINDS, { storage: "ceph", isColocated: true, objectStore: "bluestore" }],
  ["GlusterFS", KINDS, { storage: "gluster" }],
];

for (const [where, count, options] of SITES)
  describe(`a bad month without an operator, with ${where}`, function () {
    this.timeout((count + 2) * WITHIN_MS);
    const programs = { ...PROGRAMS, ...nfsClientPrograms(), "mount.cifs": "cifs-utils", perl: "perl" };
    const site = useDeployment({ ...options, hasClientNetwork: true }, programs);

    it(`ends each of ${count} events with all nodes serving, and loses no byte and no lock`, async () => {
      const prng = Prng.fromSeed(seedOr(1));
      const month = new Month(site());
      await month.begin();
      await month.addLinuxClients();
      // Each kind comes once before any comes again.
      const events: [string, Event][] = [];
      while (events.length < count) events.push(...prng.shuffle(Object.entries<Event>(EVENTS)));
      for (const [name, event] of events.slice(0, count)) {
        const host = prng.pick(site().hosts);
        await month.through(`${name} (${host.name})`, () => event(site(), host, prng, month));
      }
      await month.end();
    });
  });
