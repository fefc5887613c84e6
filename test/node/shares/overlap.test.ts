import assert from "node:assert/strict";
import { catalogOf } from "../../../src/node/shares/share-catalog.js";
import { overlapOf, type Placed } from "../../../src/node/shares/overlap.js";
import { pathInFileSystem } from "../../../src/vfs/shares/mounts.js";
import { linesOf } from "../../conditions.js";

describe("the overlap of two shares", () => {
  const at = (path: string, snapshots?: string): Placed => ({ name: "x", path, snapshots });
  const both = (a: Placed, b: Placed) => [overlapOf(a, [b]) !== null, overlapOf(b, [a]) !== null];

  it("is found whichever comes first", () => {
    for (const [a, b] of [
      [at("/srv/a"), at("/srv/a")],
      [at("/srv/a"), at("/srv/a/inner")],
      [at("/srv/a", "/srv/b/past"), at("/srv/b")],
      [at("/srv/a", "/past"), at("/past/2026-01-31-23-00/x")],
      [at("/srv/a", "../past"), at("/srv/b", "../past/b_*")],
      [at("/srv/a", "/past/*/x"), at("/srv/b", "/past/*/x/y")],
      [at("/tank/a", "/tank/.zfs/snapshot"), at("/tank/b")],
      [at("/ceph/a", "../.snap/*/b"), at("/ceph/b")],
    ] as const)
      assert.deepEqual(both(a, b), [true, true], JSON.stringify([a, b]));
  });

  it("is none where each has its own part", () => {
    for (const [a, b] of [
      [at("/srv/a"), at("/srv/ab")],
      [at("/ceph/a", ".snap"), at("/ceph/b", ".snap")],
      [at("/srv/a", "../past/a_*"), at("/srv/b", "../past/b_*")],
      [at("/srv/a", "../a_*"), at("/srv/b")],
      [at("/tank/a", "/tank/.zfs/snapshot/*/a"), at("/tank/b", "/tank/.zfs/snapshot/*/b")],
      [at("/srv/a"), { ...at("/srv/a/inner"), acceptOverlap: true }],
    ] as const)
      assert.deepEqual(both(a, b), [false, false], JSON.stringify([a, b]));
  });

  it("is found through a bind mount, and not between two exports of one server", () => {
    const mountinfo = [
      "1 0 8:1 / / rw - ext4 /dev/sda1 rw",
      "2 1 8:1 /srv/my\\040files/inner /mnt/bound rw - ext4 /dev/sda1 rw",
      "3 1 0:50 / /mnt/one rw - nfs4 server:/one rw",
      "4 1 0:50 / /mnt/two rw - nfs4 server:/two rw",
    ].join("\n");
    const overlaps = (a: string, b: string) => {
      const aliases = new Map(
        [a, b].map((path) => [path, [pathInFileSystem(mountinfo, path) ?? assert.fail()]]),
      );
      return overlapOf(at(a), [at(b)], aliases) !== null;
    };
    assert.ok(overlaps("/srv/my files", "/mnt/bound/x"));
    assert.ok(!overlaps("/srv/other", "/mnt/bound") && !overlaps("/mnt/one", "/mnt/two"));
  });
});

describe("a share that an earlier release has added", () => {
  it("is served without snapshots that are outside shareRoots", () => {
    const catalog = (snapshots: string) =>
      catalogOf([], [{ name: "a", definition: JSON.stringify({ path: "/tank/shares/a", snapshots }) }], {
        shareRoots: ["/tank/shares"],
      });
    for (const snapshots of ["/etc", "./*/../../.."]) {
      const { shares, conditions } = catalog(snapshots);
      assert.deepEqual(
        shares.map((share) => [share.name, share.snapshots]),
        [["a", undefined]],
      );
      assert.match(linesOf(conditions, "warning").join(), /^share a has no previous versions here/);
    }
    for (const snapshots of ["../past", "/tank/.zfs/snapshot/*/shares/a"])
      assert.equal(catalog(snapshots).shares[0]?.snapshots, snapshots);
  });
});
