import assert from "node:assert/strict";
import { VIRTUAL_IP, VIRTUAL_IPS } from "../../lab/addresses.js";
import { must, shell } from "../../lab/bare-hosts.js";
import type { Host } from "../../lab/host.js";
import { virtualIpsOf } from "../../lab/keepalived.js";
import { useDeployment } from "../../lab/mocha.js";
import { until } from "../../until.js";
import { EVEN, type Pauses, Scene } from "./scene.js";

const all = (ms: number): Pauses => ({ smb: ms, nfs: ms, dav: ms });
/**
 * Eighteen writers saturate two cores, and a PUT then takes over a second. So these bounds show only that no client waits for a
 * timeout. test/kernel/virtual-ips holds the pauses of Linux's clients.
 */
const MOVE: Pauses = { smb: 2_000, nfs: 2_000, dav: 3_000 };
const UNMOVED: Pauses = { smb: 1_000, nfs: 1_000, dav: 3_000 };

describe("six virtual IPs in the manual's deployment on CephFS", function () {
  this.timeout(900_000);
  const site = useDeployment({ storage: "ceph" }, { nft: "nftables" });
  const late: string[] = [];
  let scene: Scene;
  let holders: Map<string, string>;

  /** Notes the pauses above `own` at the addresses that have moved, and above `others` at the rest. */
  async function measure(
    what: string,
    change: () => unknown,
    spread: Record<string, number>,
    own: Pauses,
    others = UNMOVED,
  ) {
    const before = holders;
    holders = await scene.through(async () => {
      await change();
      return scene.untilSpread(spread);
    });
    for (const [hasMoved, bounds] of [
      [true, own],
      [false, others],
    ] as const) {
      const pauses = scene.pausesAt((address) => (before.get(address) !== holders.get(address)) === hasMoved);
      const line = `${what}, at the ${hasMoved ? "moved" : "other"} addresses: ${JSON.stringify(pauses)} ms`;
      console.log(`      ${line}`);
      if (pauses.smb > bounds.smb || pauses.nfs > bounds.nfs || pauses.dav > bounds.dav) late.push(line);
    }
  }

  it("a cluster with one gets five more while its clients write", async () => {
    const { operator, hosts } = site();
    await site().setUp({ "ports.nfs": 2049, "settings.shares.0.nfs": "10.77.0.0/24=user:anna" });
    // The lab's systemctl cannot run the unit that loads it.
    for (const host of hosts) await must(host, "nft --file /etc/holdfast/nfs.nft");
    scene = new Scene({
      hosts,
      tls: site().tls,
      cli: (...words) => shell(operator, `holdfast ${words.join(" ")}`),
    });
    await scene.addClients([VIRTUAL_IP]);
    await must(
      operator,
      `sed -i 's/^virtualIp: .*/virtualIp: [${VIRTUAL_IPS.join(", ")}]/' holdfast-cluster/cluster.yaml`,
    );
    await must(operator, "holdfast init --refresh");
    for (const { name, address } of hosts) {
      await must(
        operator,
        `scp -r holdfast-cluster/${name} root@${address}:; ssh root@${address} holdfast install ${name}`,
      );
      await site().untilHealthy();
    }
    holders = await scene.untilSpread(EVEN);
    await scene.addClients(VIRTUAL_IPS.slice(1));
  });

  it("a move and a balance", async () => {
    const address = VIRTUAL_IPS.find((each) => holders.get(each) === "n1");
    await measure(
      "move",
      () => scene.holdfast(`addresses move ${address} --to n2`),
      { n1: 1, n2: 3, n3: 2 },
      MOVE,
    );
    await measure("balance", () => scene.holdfast("addresses balance"), EVEN, MOVE);
  });

  it("a killed node", async () => {
    const victim = site().hosts[1] as Host;
    await measure("kill", () => victim.signal(/holdfast\.js node /, "SIGKILL"), { n1: 3, n3: 3 }, all(3_000));
    const restart = async () => {
      await must(victim, "systemctl start holdfast");
      // The cluster balances by itself, at the latest two minutes after the node's return.
      await until("n2 has an address", 180_000, async () => (await virtualIpsOf(victim)).length > 0);
    };
    await measure("return", restart, EVEN, MOVE);
    await site().untilHealthy();
  });

  it("a dead host", async () => {
    const victim = site().hosts[0] as Host;
    const die = () => {
      victim.freeze();
      return victim.cable("down");
    };
    // The lock at the first address is from the time when that was the only one, so it does not follow the address.
    const bystanders = VIRTUAL_IPS.slice(1).filter((address) => holders.get(address) !== victim.name);
    await measure("dead host", die, { n2: 3, n3: 3 }, all(8_000), { ...UNMOVED, dav: 8_000 });
    const { dav } = scene.pausesAt((address) => bystanders.includes(address));
    if (dav > UNMOVED.dav) late.push(`dead host, WebDAV locks at the other hosts: ${dav} ms`);
  });

  it("no handle, lock or byte is lost", () => scene.assertNothingLost());
  it("the pauses are within their bounds", () => assert.deepEqual(late, []));
});
