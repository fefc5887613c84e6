import assert from "node:assert/strict";
import { otherMountWarnings } from "../../src/fence/other-mounts.js";

const POINT = "/srv/holdfast";

function warnings(mounts: readonly string[], sharePaths: string[], points = [POINT]): string[] {
  const lines = ["8:1 / ext4", `0:40 ${POINT} autofs`, `0:50 ${POINT} ceph`, ...mounts].map((mount, id) => {
    const [device, point, type] = mount.split(" ");
    return `${id + 1} 1 ${device} / ${point} rw - ${type} source rw\n`;
  });
  return otherMountWarnings(lines.join(""), points, sharePaths);
}

describe("the mounts that would not return after a fence", () => {
  it("are none beside another client of the storage, or a local disk", () => {
    assert.deepEqual(
      warnings(["0:51 /srv/holdfast-2 ceph", "8:1 /var/tmp ext4"], [`${POINT}/demo`, "/data"]),
      [],
    );
  });

  it("are none if the host mounts each again, also one of the same client", () => {
    const points = [POINT, `${POINT}/home`, "/srv/archive"];
    assert.deepEqual(warnings([`0:51 ${POINT}/home ceph`, "0:50 /srv/archive ceph"], points, points), []);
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
        "/srv/holdfast/home has a share, and would not return after a fence",
        "a fence would also end /mnt/our backup, which is the same client of the storage as /srv/holdfast",
        "a fence would also end /home, which is the same client of the storage as /srv/holdfast/home",
        "the unmount of /srv/holdfast after a fence would also detach /srv/holdfast/iso",
      ],
    );
  });
});
