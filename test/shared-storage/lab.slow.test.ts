import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { connect } from "../../src/client/index.js";
import { VIRTUAL_IP } from "../lab/addresses.js";
import { PASSWORD } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { TcpSmbClient } from "../lab/smb.js";
import { SERVICE_ID, uidsOf } from "../service-user.js";
import { until } from "../until.js";

describe("the lab", function () {
  this.timeout(2 * WITHIN_MS);
  const lab = useLab({ storage: "local", virtualIp: true });
  const isReachable = (http: string) =>
    fetch(`http://${http}/readyz`, { signal: AbortSignal.timeout(1_000) }).then(
      () => true,
      () => false,
    );

  it("runs nodes and companions as the service user", () => {
    for (const { process, companion } of lab().nodes)
      for (const child of [process, companion])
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
