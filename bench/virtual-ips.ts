/** Large reads by six NFS clients at one virtual IP and at six, with every host's link limited to the same rate. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { onStorage } from "../test/kernel/client.js";
import { NFS_PORT, VIRTUAL_IP, VIRTUAL_IPS } from "../test/lab/addresses.js";
import { Lab } from "../test/lab/lab.js";
import { limitRate } from "../test/lab/links.js";
import { NfsTalker, overTcp } from "../test/protocols/nfs/client.js";
import * as ops from "../test/protocols/nfs/operations.js";
import { EVEN, LONG_TIMEOUTS, Scene } from "../test/shared-storage/virtual-ips/scene.js";
import { publish } from "./markdown.js";
import { Results } from "./results.js";

const MIB = 2 ** 20;
const FILE_MIB = 16;
const LINK_MBITS = 200;
const ROUNDS = 3;
const SETUPS = { "one address": VIRTUAL_IPS.map(() => VIRTUAL_IP), "six addresses": VIRTUAL_IPS };

/** Returns the bytes that it has read. */
async function readFileAt(address: string, client: string): Promise<number> {
  const talker = await new NfsTalker(() => overTcp(NFS_PORT, address), client).mount();
  const file = await talker.open("large", { access: ops.READ });
  let bytes = 0;
  while (bytes < FILE_MIB * MIB)
    bytes += (await talker.on(file.fh, ops.read(file.stateid, bytes, MIB))).data.length;
  await talker.close(file);
  await talker.disconnect();
  return bytes;
}

const results = new Results();
const lab = await Lab.start({
  storage: "local",
  virtualIp: true,
  virtualIps: VIRTUAL_IPS,
  servesNfs: true,
  config: () => LONG_TIMEOUTS,
});
try {
  await Scene.in(lab).untilSpread(EVEN);
  writeFileSync(onStorage(lab, "large"), randomBytes(FILE_MIB * MIB));
  for (const { host } of lab.nodes) await limitRate(host, LINK_MBITS);
  // Round 0 warms up.
  for (let round = 0; round <= ROUNDS; round++)
    for (const [setup, addresses] of Object.entries(SETUPS)) {
      const beganMs = performance.now();
      const sizes = await Promise.all(
        addresses.map((address, i) => readFileAt(address, `${setup} ${round} ${i}`)),
      );
      const rate = sizes.reduce((sum, bytes) => sum + bytes) / 1_000 / (performance.now() - beganMs);
      if (round > 0) results.add("large reads by six clients, MB/s", setup, rate);
    }
} finally {
  await lab.close();
}
const columns = [
  ...Object.keys(SETUPS).map((setup) => results.spread(setup)),
  results.ratio("six addresses", "one address"),
];
publish("addresses", [[`Rounds: ${ROUNDS}.`], results.table(`links of ${LINK_MBITS} Mbit/s`, columns)]);
