import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { bash, script } from "../kernel/client.js";
import { Writer, writerRepeating } from "../kernel/writer.js";
import { step } from "../lab/deployment.js";
import { Guest } from "../lab/guest/guest.js";
import { PASSWORD } from "../lab/lab.js";
import { commandsOf } from "../lab/manual.js";
import { useDeployment } from "../lab/mocha.js";
import { CHECKOUT } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { DEATH, PROGRAMS } from "./same-hosts/site.js";

const [ANNA, BEN] = [2001, 2002];

describe("the set-up guide's NFS home share and SMB share, with Ceph on the same three hosts", function () {
  this.timeout(6 * WITHIN_MS);
  const site = useDeployment(
    { storage: "ceph", isColocated: true },
    { ...PROGRAMS, "mount.cifs": "cifs-utils", perl: "perl" },
  );
  let guest: Guest;

  async function as(uid: number, commands: string): Promise<string> {
    const { stdout, stderr } = await guest.run([
      "setpriv",
      `--reuid=${uid}`,
      `--regid=${uid}`,
      "--clear-groups",
      ...bash(commands),
    ]);
    return stdout + stderr;
  }

  it("are mounted by its commands", async () => {
    const page = readFileSync(join(CHECKOUT, "docs", "operating", "setting-up.md"), "utf8");
    const { ports, settings } = parse(/^```yaml\n(.*?)^```/ms.exec(page)?.[1] ?? "") as {
      ports: object;
      settings: { shares: object };
    };
    await site().setUp({ ports, "settings.shares": settings.shares });
    guest = await Guest.start(site().network, { kernel: "uml", address: "10.77.0.50" });
    await guest.must(bash(step("5.")), { env: { PASSWD: PASSWORD } });
    const [makeHomes, mount = ""] = commandsOf("operating/setting-up", "Home directories");
    await site().quietly(site().operator, makeHomes);
    await script(guest, mount);
    assert.equal(
      await as(ANNA, "cd /home/anna; umask 077; echo secret >key; mkfifo pipe; ln -s key link"),
      "",
    );
  });

  it("keep open files, owners and modes through the death of a host", async () => {
    const writers = new Map([
      ["/mnt", new Writer(guest, "/mnt", "records")],
      ["/home/anna", new Writer(guest, "/home/anna", "records", writerRepeating([]))],
    ]);
    for (const writer of writers.values()) await writer.progress();
    await DEATH.strike(await site().virtualIpOwner());
    for (const [point, writer] of writers) {
      await writer.progress();
      console.log(`      ${point}: ${Math.round(writer.longestMs)} ms`);
      const { acknowledged } = writer;
      writer.end();
      const read = `flock ${point}/records true; dd if=${point}/records iflag=direct bs=1M`;
      assert.equal((await script(guest, read)).slice(0, acknowledged.length), acknowledged);
    }
    await script(guest, "echo 3 >/proc/sys/vm/drop_caches");
    assert.equal(
      await as(ANNA, "cd /home/anna; cat link; stat -c '%u %A' key pipe link"),
      "secret\n2001 -rw-------\n2001 prw-------\n2001 lrwxrwxrwx\n",
    );
    assert.match(await as(BEN, "cat /home/anna/key"), /Permission denied/);
  });
});
