import assert from "node:assert/strict";
import { mountAdvice, mountProblem, mountWith } from "../../../src/vfs/shares/mounts.js";

const MOUNTS = `27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard
45 27 0:40 / /srv/two\\040words rw,nosuid shared:7 master:2 - nfs4 nas:/export/a\\134b rw,vers=4.2,hard,addr=10.0.0.1
46 27 0:41 / /srv/good rw,relatime - nfs4 nas:/good rw,vers=4.2,acregmin=0,acregmax=0,acdirmin=0,acdirmax=0,noac,lookupcache=none
47 27 0:42 / /srv/half rw,relatime - nfs nas:/half rw,vers=3,noac
48 27 0:43 / /srv/smb rw,relatime - cifs //nas/x rw,cache=strict,serverino,actimeo=1
49 27 0:44 / /srv/fuse rw,relatime - fuse.sshfs user@nas:/x rw,user_id=0
50 27 0:45 / /srv/gluster rw,relatime - fuse.glusterfs nas:/x rw,user_id=0
`;

const problem = (id: string) => {
  const mount = mountWith(MOUNTS, id);
  assert.ok(mount);
  return mountProblem(mount);
};

describe("what the list of mounts says of a share", () => {
  it("finds a mount by its number, with blanks and backslashes in its names", () => {
    const mount = mountWith(MOUNTS, "45");
    assert.equal(mount?.point, "/srv/two words");
    assert.equal(mount?.source, "nas:/export/a\\b");
    assert.equal(mountWith(MOUNTS, "4"), null);
    assert.equal(mountWith("", "45"), null);
    assert.equal(mountWith("45 27 half a line", "45"), null);
  });

  it("names exactly the options that are missing", () => {
    assert.match(problem("45"), /\/srv\/two words .*with noac,lookupcache=none$/);
    assert.match(problem("47"), /\/srv\/half .*with lookupcache=none$/);
    assert.match(problem("48"), /with cache=none,actimeo=0$/);
    for (const id of ["27", "46", "49"]) assert.equal(problem(id), "");
  });

  it("knows what to do about a mount that was seen to cache, whatever its kind", () => {
    assert.match(mountAdvice(mountWith(MOUNTS, "45")), /\/srv\/two words with noac,lookupcache=none/);
    assert.match(mountAdvice(mountWith(MOUNTS, "49")), /\/srv\/fuse .*attr_timeout=0/);
    assert.match(mountAdvice(mountWith(MOUNTS, "50")), / with attribute-timeout=0,.*write-behind off/);
    assert.match(mountAdvice(null), /without caches/);
  });
});
