import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { VIRTUAL_IPS } from "../lab/addresses.js";
import type { Guest } from "../lab/guest/guest.js";
import { mountNfs, startNfsClient } from "../lab/guest/nfs-mount.js";
import { useLab } from "../lab/mocha.js";
import { EVEN, LONG_TIMEOUTS, Scene } from "../shared-storage/virtual-ips/scene.js";
import { mount, onStorage, script } from "./client.js";
import { NFS_PACKAGES } from "./nfs/client.js";
import { Writer, writerRepeating } from "./writer.js";

/** At n1 and at n2. */
const ADDRESSES = VIRTUAL_IPS.slice(0, 2);
/** Linux itself waits 1 s and 3 s before it connects again. */
const [NFS_MS_MAX, SMB_MS_MAX] = [1_500, 3_500];

describe("Linux 6.1 with mounts at two virtual IPs", function () {
  this.timeout(900_000);
  const lab = useLab(
    {
      storage: "local",
      virtualIp: true,
      virtualIps: VIRTUAL_IPS,
      servesNfs: true,
      config: () => LONG_TIMEOUTS,
    },
    NFS_PACKAGES,
  );
  const writers: Writer[] = [];
  const goOn = () => Promise.all(writers.map((writer) => writer.progress()));
  let scene: Scene;
  let guest: Guest;

  before(async () => {
    scene = Scene.in(lab());
    guest = await startNfsClient(lab().network, 1);
    await scene.untilSpread(EVEN);
  });
  after(() => writers.forEach((writer) => writer.end()));

  it("no session changes its node, with nconnect, max_connect and multichannel", async () => {
    for (const [i, address] of ADDRESSES.entries()) {
      await mountNfs(guest, `${address}:/demo`, `/nfs${i}`, ["vers=4.1", "nconnect=2", "max_connect=4"]);
      // Under a lease, Linux keeps its locks to itself.
      await mount(guest, address, `/smb${i}`, "multichannel", "max_channels=2", "nolease");
      writers.push(
        new Writer(guest, `/nfs${i}`, `nfs${i}`, writerRepeating([])),
        new Writer(guest, `/smb${i}`, `smb${i}`),
      );
    }
    for (let round = 0; round < 10; round++) await goOn();
    const sessions = await lab().items<{ owner: string; epoch: number }>("sessions");
    assert.deepEqual(sessions.map(({ owner, epoch }) => `${owner} ${epoch}`).sort(), [
      "n1 1",
      "n1 1",
      "n2 1",
      "n2 1",
    ]);
    const rows = (await scene.addresses()).slice(0, 2);
    assert.deepEqual(
      rows.flatMap((row) => [row.smbConnections, row.nfsConnections]),
      [2, 2, 2, 2],
    );
  });

  for (const command of [`addresses move ${ADDRESSES[0]} --to n2`, "addresses balance", "drain n2"])
    it(`writers keep their locks and bytes through ${command}`, async () => {
      for (const writer of writers) writer.longestMs = 0;
      await scene.holdfast(command);
      await goOn();
      console.log(
        `      ${writers.map(({ name, longestMs }) => `${name}: ${Math.round(longestMs)} ms`).join(", ")}`,
      );
      const locks = await scene.holdfast("locks -o wide");
      for (const { name, acknowledged, longestMs } of writers) {
        assert.ok(readFileSync(onStorage(lab(), name), "utf8").startsWith(acknowledged), name);
        assert.ok(locks.includes(`/${name}`), `${name} has no lock`);
        assert.ok(
          longestMs <= (name.startsWith("nfs") ? NFS_MS_MAX : SMB_MS_MAX),
          `${name} has waited too long`,
        );
      }
    });

  it("an SMB mount reclaims its handle at another address, to which its name resolves by now", async () => {
    const unused = (await scene.addresses()).filter(({ address }) => !ADDRESSES.includes(address));
    const [first, next] = ["n1", "n3"].map((node) => unused.find(({ planned }) => planned === node)?.address);
    const resolveTo = (address = "") => script(guest, `echo ${address} files >/tmp/hosts`);
    await resolveTo(first);
    await script(guest, "mount --bind /tmp/hosts /etc/hosts");
    await mount(guest, "files", "/named", "nolease");
    const writer = new Writer(guest, "/named", "named");
    writers.push(writer);
    await writer.progress();
    await resolveTo(next);
    await lab()
      .node("n1")
      .host.must(["ss", "--kill", "--tcp", "src", `${first}`]);
    await writer.progress();
    assert.equal((await scene.addresses()).find(({ address }) => address === next)?.smbConnections, 1);
    assert.match(await scene.holdfast("locks -o wide"), /\/named/);
    assert.ok(readFileSync(onStorage(lab(), "named"), "utf8").startsWith(writer.acknowledged));
  });
});
