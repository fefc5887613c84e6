import assert from "node:assert/strict";
import { Exposure } from "../../../src/access/exposure.js";
import { ClusterAccounts } from "../../../src/auth/accounts.js";
import { shareSchema } from "../../../src/node/schema/share.js";
import { shareHarms } from "../../../src/node/shares/share-harms.js";
import { NEWEST_LEVEL } from "../../../src/state/index.js";
import type { v1 } from "../../../src/wire/index.js";
import { READ, World } from "../../state/harness.js";

const SID = "S-1-5-21-1-2-3-1104";

describe("the warning before a share's change", () => {
  /** What it says of a file that one session reads, when the share's settings go from `before` to `after`. */
  function warned(session: v1.IOpenSession, before: object, after: object): string {
    const world = new World({ level: NEWEST_LEVEL });
    world.file("plan");
    const client = world.client("desk", "n1", {
      principal: "user:anna",
      clientAddress: "192.0.2.7",
      ...session,
    });
    world.ok(world.openCommand(client, { path: "plan", access: READ }));
    const shareWith = (settings: object) => shareSchema.parse({ name: "ca", path: "/ca", ...settings });
    const rights = {
      identityOf: (principal: string) => new ClusterAccounts({ clusterId: "test" }).identityOf(principal),
      exposures: new Map([["ca", new Exposure(shareWith(before))]]),
      exposureOf: (share: ReturnType<typeof shareWith>) => new Exposure(share),
    };
    return shareHarms(world.machine, rights, shareWith(after)).join("\n");
  }

  it("names the open files when encryption is required from now on", () => {
    assert.match(
      warned({}, {}, { encrypt: true }),
      /^ca:\/plan of anna .*unless its connection is encrypted$/,
    );
    assert.equal(warned({}, { encrypt: true }, { encrypt: true, hidden: true }), "");
  });

  it("names the files of an NFS client whose export ends", () => {
    const to = (from: string) => ({ nfs: [{ from, as: "user:anna" }] });
    const before = to("192.0.2.0/24");
    assert.match(warned({ posix: true }, before, to("198.51.100.0/24")), /is closed: its NFS export ends$/);
    assert.equal(warned({ posix: true }, before, to("192.0.2.0/25")), "");
    assert.equal(warned({}, before, {}), "");
  });

  it("says of a domain user whether the loss is certain, or depends on groups", () => {
    const withUsers = (entry: string) => warned({ principal: `sid:${SID}` }, {}, { users: [entry] });
    assert.match(withUsers("user:ben"), /is closed: the user may no longer read there$/);
    assert.match(withUsers("group:S-1-5-21-1-2-3-513"), /is closed if .* depends on the user's groups$/);
    assert.equal(withUsers(`sid:${SID}`), "");
  });
});
