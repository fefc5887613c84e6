import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { networkInterfacesAt } from "../../src/node/network-interfaces.js";

describe("the host's network interfaces", () => {
  let sysfs = "";
  const external = (...addresses: string[]) => addresses.map((address) => ({ address, internal: false }));
  const list = () => ({
    lo: [{ address: "127.0.0.1", internal: true }],
    eth0: external("192.0.2.7", "fe80::1"),
    "eth0:1": external("192.0.2.10"),
    eth1: external("198.51.100.7"),
    eth2: external("169.254.0.1"),
  });

  before(() => {
    sysfs = mkdtempSync(join(tmpdir(), "sysfs-"));
    for (const [device, index, speed, queues] of [
      ["eth0", 2, 25_000, ["rx-0", "rx-1"]],
      ["eth1", 3, -1, ["rx-0", "tx-0", "tx-1"]],
    ] as const) {
      for (const queue of queues) mkdirSync(join(sysfs, device, "queues", queue), { recursive: true });
      writeFileSync(join(sysfs, device, "ifindex"), `${index}\n`);
      writeFileSync(join(sysfs, device, "speed"), `${speed}\n`);
    }
  });
  after(() => rmSync(sysfs, { recursive: true }));

  it("have their speed and queues, and the addresses that the listener has", async () => {
    const eth1 = { index: 3, bitsPerSecond: null, hasRss: false, addresses: ["198.51.100.7"] };
    for (const listen of ["0.0.0.0:445", "[::]:445"])
      assert.deepEqual(await networkInterfacesAt(listen, { list, sysfs }), [
        { index: 2, bitsPerSecond: 25_000_000_000n, hasRss: true, addresses: ["192.0.2.7", "192.0.2.10"] },
        eth1,
      ]);
    assert.deepEqual(await networkInterfacesAt("198.51.100.7:445", { list, sysfs }), [eth1]);
  });

  it("are unknown where the process may not list them", async () => {
    assert.deepEqual(await networkInterfacesAt("0.0.0.0:445", { list: () => assert.fail(), sysfs }), []);
  });
});
