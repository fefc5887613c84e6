import { cpSync } from "node:fs";
import { join } from "node:path";
import { VIRTUAL_IP, VIRTUAL_IPS } from "../../lab/addresses.js";
import { reloadKeepalived } from "../../lab/keepalived.js";
import type { Lab } from "../../lab/lab.js";
import { useLab } from "../../lab/mocha.js";
import type { LabNode } from "../../lab/node.js";
import { LATEST_RELEASE, programOrSkip } from "../../upgrade/release-program.js";
import { EVEN, LONG_TIMEOUTS, Scene } from "./scene.js";

describe(`a cluster of release ${LATEST_RELEASE} with one virtual IP`, function () {
  this.timeout(900_000);
  let release: string;
  before(function () {
    release = programOrSkip(this, LATEST_RELEASE);
  });
  const prepare = async ({ directory, nodes, client }: Lab) => {
    const copy = join(directory, "release");
    cpSync(release, copy, { recursive: true });
    await client.must(["chmod", "-R", "a+rX", copy]);
    for (const node of nodes) node.program = copy;
  };
  const lab = useLab({
    storage: "local",
    virtualIp: true,
    servesNfs: true,
    prepare,
    config: () => LONG_TIMEOUTS,
  });

  it("is upgraded and gets six, and no file is closed", async () => {
    const scene = Scene.in(lab());
    const restart = (node: LabNode) =>
      scene.through(async () => {
        await reloadKeepalived(node.host, node.data, lab().virtualIps);
        await node.stop();
        node.program = undefined;
        lab().configure(node);
        node.start();
        await lab().untilReady();
      });
    await scene.addClients([VIRTUAL_IP]);
    for (const node of lab().nodes) await restart(node);
    lab().virtualIps = VIRTUAL_IPS;
    for (const node of lab().nodes) await restart(node);
    await scene.through(() => scene.untilSpread(EVEN));
    await scene.assertNothingLost();
  });
});
