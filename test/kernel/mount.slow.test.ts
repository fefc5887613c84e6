import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { CLUSTER_NAME } from "../lab/addresses.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import { PASSWORD } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";

describe("the kernel's SMB client in a guest", function () {
  this.timeout(600_000);
  const lab = useLab(
    { storage: "local", virtualIp: true },
    { ...guestPrograms("uml"), ...guestPrograms("qemu"), "mount.cifs": "cifs-utils" },
  );

  for (const [i, kernel] of (["uml", "qemu"] as const).entries())
    it(`mounts the virtual IP by name and writes a file: ${kernel}`, async () => {
      const guest = await Guest.start(lab().network, { kernel, name: kernel, address: `10.77.0.${30 + i}` });
      await lab().untilReady();
      const mount = [
        "mount",
        "-t",
        "cifs",
        `//${CLUSTER_NAME}/demo`,
        "/mnt",
        "-o",
        "user=anna,vers=3.1.1,hard",
      ];
      await guest.must(mount, { env: { PASSWD: PASSWORD } });
      await guest.must(["dd", `of=/mnt/${kernel}`, "conv=fsync"], { input: "from the kernel" });
      const stored = lab().nodes[0].host.path(`${lab().mountPoint}/demo/${kernel}`);
      assert.equal(readFileSync(stored, "utf8"), "from the kernel");
      const { code, stderr } = await guest.run(["cat", "/mnt/absent"]);
      assert.deepEqual([code, stderr], [1, "cat: /mnt/absent: No such file or directory\n"]);
      await guest.host.powerOff();
    });
});
