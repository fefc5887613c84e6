import assert from "node:assert/strict";
import { VIRTUAL_IP, VIRTUAL_IPS } from "../../lab/addresses.js";
import { useLab } from "../../lab/mocha.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";
import { EVEN, LONG_TIMEOUTS, Scene } from "./scene.js";

describe("six virtual IPs, with clients that write under locks", function () {
  this.timeout(600_000);
  const lab = useLab({
    storage: "local",
    virtualIp: true,
    virtualIps: VIRTUAL_IPS,
    servesNfs: true,
    config: () => LONG_TIMEOUTS,
  });
  let scene: Scene;

  it("are spread evenly at the start, and listed with their connections", async () => {
    scene = Scene.in(lab());
    const holders = await scene.untilSpread(EVEN);
    // Both of n1, and one of n2.
    const used = [VIRTUAL_IP, "10.77.0.11", "10.77.0.13"];
    await scene.addClients(used);
    await until("the list shows them", WITHIN_MS, async () => {
      const table = await scene.holdfast("addresses");
      for (const [address, host] of holders) {
        const count = Number(used.includes(address));
        assert.match(table, new RegExp(`^${address} +${host} +${host} +n\\d +${count} +${count} `, "m"));
      }
      const metrics = await (await fetch(`http://${lab().node("n1").http}/metrics`)).text();
      return metrics.match(/^holdfast_virtual_ip_held\{.*\} 1$/gm)?.length === 2;
    });
  });

  it("one is moved, and its old host has ended the connections to it", async () => {
    await scene.through(() => scene.holdfast(`addresses move ${VIRTUAL_IP} --to n2`));
    assert.equal(
      await lab().node("n1").host.must(["ss", "-Htn", "state", "established", "src", VIRTUAL_IP]),
      "",
    );
    assert.equal((await scene.untilSpread({ n1: 1, n2: 3, n3: 2 })).get(VIRTUAL_IP), "n2");
  });

  it("those of a killed node go to both survivors, and stay there when it returns", async () => {
    const victim = lab().node("n2");
    await scene.through(() => victim.kill());
    await scene.untilSpread({ n1: 3, n2: 0, n3: 3 });
    victim.start();
    await lab().untilReady();
    await scene.untilSpread({ n1: 3, n2: 0, n3: 3 });
  });

  it("are balanced, and WebDAV locks follow them", async () => {
    const table = await scene.through(() => scene.holdfast("addresses balance"));
    assert.equal(table.match(/ n[13] +n2 /g)?.length, 2);
    await scene.untilLocksFollow(await scene.untilSpread(EVEN));
  });

  it("those of a drained node go to the others", async () => {
    await scene.through(() => scene.holdfast("drain n1"));
    await scene.untilLocksFollow(await scene.untilSpread({ n1: 0, n2: 3, n3: 3 }));
  });

  it("no handle, lock or byte is lost", () => scene.assertNothingLost());
});
