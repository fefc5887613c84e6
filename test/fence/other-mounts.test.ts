import assert from "node:assert/strict";
import { otherMountWarnings } from "../../src/fence/other-mounts.js";

const POINT = "/srv/holdfast";

function warnings(mounts: readonly string[], sharePaths: string[]): string[] {
  const lines = ["8:1 / ext4", `0:40 ${POINT} autofs`, `0:50 ${POINT} ceph`, ...mounts].map((mount, id) => {
    const [device, point, type] = mount.split(" ");
    return `${id + 1} 1 ${device} / ${point} rw - ${type} source rw\n`;
  });
  return otherMountWarnings(lines.join(""), POINT, sharePaths);
}

describe("the mounts that would not return after a fence", () => {
  it("are none beside another client of the storage, or a local disk", () => {
    assert.deepEqual(
      warnings(["0:51 /srv/holdfast-2 ceph", "8:1 /var/tmp ext4"], [`${POINT}/demo`, "/data"]),
      [],
    );
  });

  it("are a share's second mount, one of the same client, and one below the first", () => {
    const found = warnings(
      [
        "0:51 /srv/holdfast/home ceph",
        "0:50 /mnt/our\\040backup ceph",
        "0:51 /home ceph",
        "0:52 /srv/holdfast/iso nfs4",
      ],
      [`${POINT}/demo`, `${POINT}/home/anna`],
    );
    assert.deepEqual(
      found.map((text) => text.replace(/\. Next: .*/, "")),
      [
        "after a fence only /srv/holdfast returns by itself, and /srv/holdfast/home has a share too",
        "a fence would also end /mnt/our backup, which is the same client of the storage as /srv/holdfast",
        "a fence would also end /home, which is the same client of the storage as /srv/holdfast/home",
        "the unmount of /srv/holdfast after a fence would also detach /srv/holdfast/iso",
      ],
    );
  });
});
