import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import type { VirtualIp } from "../../src/admin/virtual-ip.js";
import { connect } from "../../src/client/index.js";
import { VIRTUAL_IP } from "../lab/addresses.js";
import { PASSWORD } from "../lab/lab.js";
import { heal, partition } from "../lab/links.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { TcpSmbClient } from "../lab/smb.js";
import { SERVICE_ID, uidsOf } from "../service-user.js";
import { itInSoak } from "../soak.js";
import { until } from "../until.js";

describe("the lab", function () {
  this.timeout(2 * WITHIN_MS);
  const lab = useLab({ storage: "local", virtualIp: true, config: () => ({ virtualIp: VIRTUAL_IP }) });
  const isReachable = (http: string) =>
    fetch(`http://${http}/readyz`, { signal: AbortSignal.timeout(1_000) }).then(
      () => true,
      () => false,
    );

  it("runs nodes and companions as the service user", () => {
    for (const { process, watchdog } of lab().nodes)
      for (const child of [process, watchdog])
        assert.deepEqual(uidsOf(child?.pid as number), Array(4).fill(SERVICE_ID));
  });

  it("lets library, WebDAV and SMB clients of this process reach the nodes, and nothing else", async () => {
    const [n1, n2, n3] = lab().nodes;
    const session = await connect({ nodes: [n1.grpc], deadlineMs: WITHIN_MS });
    await session.writeFile("demo:/a", Buffer.from("one"));
    await session.close();
    const headers = { authorization: `Basic ${btoa(`anna:${PASSWORD}`)}` };
    assert.equal(await (await fetch(`${n2.dav}/demo/a`, { headers })).text(), "one");
    const smb = await (await TcpSmbClient.connect(VIRTUAL_IP)).ready();
    assert.equal((await smb.create("a", { disposition: 1 })).status, 0);
    smb.socket.destroy();
    const file = `${lab().mountPoint}/demo/a`;
    assert.equal(readFileSync(n3.host.path(file), "utf8"), "one");
    assert.equal(existsSync(file), false, "the machine does not see the hosts' mounts");
    const routes = readFileSync("/proc/self/net/route", "utf8").trim().split("\n").slice(1);
    assert.deepEqual(
      routes.map((route) => route.split("\t")[1]),
      ["00004D0A"],
      "the only route is to 10.77.0.0",
    );
  });

  it("lets a host die and go on with the same processes", async () => {
    const node = await until("an owner", WITHIN_MS, () => lab().virtualIpOwner());
    const { pid } = node.start();
    await node.die();
    assert.equal(await isReachable(node.http), false);
    await until("the virtual IP moves", WITHIN_MS, () => lab().virtualIpOwner());
    await node.thaw();
    await lab().untilReady();
    assert.equal(node.process?.pid, pid);
  });

  it("corrects a client whose ARP entry of the virtual IP names another host", async () => {
    const { client, nodes } = lab();
    const owner = await until("an owner", WITHIN_MS, () => lab().virtualIpOwner());
    const others = nodes.filter((node) => node !== owner);
    const entry = [VIRTUAL_IP, "dev", "eth0"];
    // More often than a new owner announces itself.
    for (const { host } of [...others, ...others]) {
      await client.must(["ip", "neighbor", "replace", ...entry, "lladdr", host.mac, "nud", "reachable"]);
      await until("the owner announces it", 5_000, async () =>
        (await client.must(["ip", "neighbor", "show", ...entry])).includes(owner.host.mac),
      );
    }
  });

  it("names a host's own address in its ARP requests, never the virtual IP", async () => {
    const { storageHost } = lab();
    const { host } = await until("an owner", WITHIN_MS, () => lab().virtualIpOwner());
    for (const each of [host, storageHost]) await each.must(["ip", "neighbor", "flush", "dev", "eth0"]);
    await host.run(["curl", "--max-time", "5", "--interface", VIRTUAL_IP, storageHost.address]);
    assert.match(await storageHost.must(["ip", "neighbor", "show", host.address]), /lladdr/);
  });

  itInSoak("keeps one holder of the virtual IP behind a broken link", async () => {
    const owner = await until("an owner", WITHIN_MS, () => lab().virtualIpOwner());
    const other = lab().nodes.find((node) => node !== owner) as LabNode;
    await Promise.all([partition(owner.host, other.host), partition(other.host, owner.host)]);
    await until("status names the link", WITHIN_MS, async () => {
      const { stdout, stderr } = await lab().cli("status");
      return /the link from \w+ to \w+ is broken/.test(stdout + stderr);
    });
    await until("one host has it", WITHIN_MS, () => lab().virtualIpOwner());
    await Promise.all([heal(owner.host, other.host), heal(other.host, owner.host)]);
    await lab().untilReady();
  });

  it("keeps one holder of the virtual IP without multicast, and status warns when VRRP is blocked", async () => {
    const { nodes } = lab();
    const nft = (input: string) =>
      Promise.all(nodes.map(({ host }) => host.must(["nft", "-f", "-"], { input })));
    const status = async () => {
      const { stdout } = await lab().cli("status", "-o", "json");
      return (JSON.parse(stdout) as { virtualIp: VirtualIp }).virtualIp;
    };
    await nft(`add table ip wall
      add chain ip wall input { type filter hook input priority 0; }
      add rule ip wall input ip daddr 224.0.0.0/4 drop
      add rule ip wall input ip protocol 112 counter\n`);
    const owner = await until("an owner", WITHIN_MS, () => lab().virtualIpOwner());
    const { host } = nodes.find((node) => node !== owner) as LabNode;
    await until("ten advertisements arrive", WITHIN_MS, async () =>
      /packets \d\d/.test(await host.must(["nft", "list", "table", "ip", "wall"])),
    );
    await until("status names the one holder", WITHIN_MS, async () => {
      const { holders, warning } = await status();
      return warning === null && holders.join() === (await lab().virtualIpOwner())?.name;
    });
    await nft("add rule ip wall input ip protocol 112 drop\n");
    await until("status names three", WITHIN_MS, async () => (await status()).holders.length === 3);
    const { code, stdout, stderr } = await lab().cli("status");
    assert.deepEqual([code, stdout.split(` ${VIRTUAL_IP}`).length - 1], [3, 3], stdout);
    assert.match(stderr, /warning: the virtual IP \S+ is on several hosts \(n1, n2, n3\)/);
    await nft("delete table ip wall\n");
    await lab().untilReady();
  });

  it("reboots a host with new processes and a new mount", async () => {
    const node = lab().node("n2");
    const before = node.start();
    await node.die();
    await node.reboot();
    await lab().untilReady();
    assert.equal(before.signalCode, "SIGKILL");
    assert.ok(existsSync(node.host.path(`${lab().mountPoint}/demo`)));
  });
});
