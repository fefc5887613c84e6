import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { CLUSTER_NAME } from "../lab/addresses.js";
import type { Guest } from "../lab/guest/guest.js";
import type { Lab } from "../lab/lab.js";
import { mount, onStorage, script } from "./client.js";

/** A writer keeps the file open, with its bytes in its cache, while a client at another node appends. */
const APPEND = "exec 3>>/a/$0; echo first >&3; echo second >>/b/$0; exec 3>&-";

/** What each kernel does without any fault. */
export function describeBasics(lab: () => Lab, guest: () => Guest): void {
  describe("without faults", () => {
    const stored = (path: string) => readFileSync(onStorage(lab(), path), "utf8");

    before(async () => {
      await mount(guest(), CLUSTER_NAME, "/named");
      await mount(guest(), lab().nodes[0].address, "/a");
      await mount(guest(), lab().nodes[1].address, "/b");
    });

    after(() => guest().must(["umount", "/named", "/a", "/b"]));

    it("mounts the virtual IP by name, and writes a file", async () => {
      await guest().must(["dd", "of=/named/written", "conv=fsync"], { input: "from the kernel" });
      assert.equal(stored("written"), "from the kernel");
      const { code, stderr } = await guest().run(["cat", "/named/absent"]);
      assert.deepEqual([code, stderr], [1, "cat: /named/absent: No such file or directory\n"]);
    });

    it("appends behind what a mount at another node has cached", async () => {
      for (let round = 0; round < 3; round++) {
        const name = `log-${round}`;
        await guest().must(["bash", "-ec", `${APPEND}; sync /a/$0 /b/$0`, name]);
        assert.equal(stored(name), "first\nsecond\n");
      }
    });

    it("keeps the write time of what tar and cp -p have written", async () => {
      await script(
        guest(),
        `seq 9 >/dated; touch -d @1000000000 /dated
         tar -C / -c dated | tar -C /a -x --no-same-owner; cp -p /dated /a/dated-copy`,
      );
      const stored = ["dated", "dated-copy"].map((name) => statSync(onStorage(lab(), name)).mtimeMs);
      assert.deepEqual(stored, [1e12, 1e12]);
      assert.equal(await script(guest(), "stat -c %Y /b/dated /b/dated-copy"), "1000000000\n1000000000\n");
    });

    it("keeps a mount at another node out of a locked file", async () => {
      const held =
        "exec 3>/a/locked; flock 3; flock -n /b/locked true || echo refused; flock -u 3; flock -n /b/locked echo granted";
      assert.equal(await script(guest(), held), "refused\ngranted\n");
    });
  });
}
