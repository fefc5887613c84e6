import assert from "node:assert/strict";
import { itInSoak } from "../../soak.js";
import { type Loss, missing, MovingAddress } from "./hosts.js";
import { round } from "./round.js";

/** Far from what it takes: a busy machine is no fault of the product's. `make bench-failover ONLY=smb` measures. */
const PAUSE_MS_MAX = 20_000;
const WITHIN_MS = 240_000;
/** In CI, kernel/failover kills the node with the virtual IP and silences its host. Only this test stops that node. */
const IN_CI: Loss = "SIGSTOP";
const LOSSES: readonly Loss[] = ["kill -9", "SIGSTOP", "cable pulled"];

describe("SMB clients at an address that moves", function () {
  this.timeout(WITHIN_MS);
  let hosts: MovingAddress | undefined;

  before(async function () {
    const why = missing();
    if (why !== null) {
      console.log(`      SKIPPED: ${why} (Debian: apt-get install keepalived python3-impacket)`);
      return this.skip();
    }
    hosts = await MovingAddress.start();
  });
  after(() => hosts?.close());

  for (const how of LOSSES)
    (how === IN_CI ? it : itInSoak)(`go on with their files, locks and data after this: ${how}`, async () => {
      const pause = await round(hosts as MovingAddress, how, how.replace(/\W+/g, "-"));
      assert.ok(pause < PAUSE_MS_MAX, `${Math.round(pause)} ms`);
      console.log(`      ${Math.round(pause)} ms without an answer`);
    });
});
