import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UsersAdmin } from "../../src/admin-server/users.js";
import { ntHash } from "../../src/auth/users/passwords.js";
import { parseUsers } from "../../src/auth/users/users-file.js";
import { Users } from "../../src/auth/users/users.js";
import { checkedConfig } from "../../src/node/check-config.js";
import { checkConfig, loadConfig } from "../../src/node/config.js";
import { followUsers } from "../../src/node/open-users.js";
import { Revocation } from "../../src/node/revocation.js";
import { Rights } from "../../src/node/rights.js";
import { sharesDigest } from "../../src/node/shares/share-catalog.js";
import { rightsDigest } from "../../src/node/shares/share-settings.js";
import { nullLog } from "../../src/runtime/null.js";
import { NFS_SYS, provenName } from "../../src/wire/caller.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { PosixClient } from "../filenode/posix-client.js";
import { quiet, type TestNode } from "../filenode/world.js";
import { SmbWorld } from "../protocols/smb/world.js";
import { replicaOf } from "../protocols/users/replica.js";
import { linesOf } from "../conditions.js";

const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }];
const ANNA = { from: "192.0.2.0/25", as: "user:anna" };
const BY_UID = { from: "192.0.2.0/24" };
const BEN = { from: "192.0.2.0/24", as: "user:ben" };

const rawOf = (share: object, more: object = {}) => ({
  name: "n1",
  data: "data",
  cluster: { id: "test", members },
  nfs: { listen: "127.0.0.1:2049" },
  shares: [{ name: "demo", path: ".", ...share }],
  ...more,
});
const configOf = (share: object, more?: object) => checkConfig(rawOf(share, more), "/");

describe("NFS exports", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "holdfast-exports-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  function write(share: object, more?: object) {
    const file = join(directory, "node.yaml");
    writeFileSync(file, JSON.stringify(rawOf(share, more)));
    return { file, env: {}, settings: [] };
  }

  it("are rejected where they cannot work", () => {
    const as = (account: string) => ({ nfs: [{ ...ANNA, as: account }] });
    const many = (length: number) => ({ nfs: Array.from({ length }, () => ANNA) });
    const rejected: [share: object, RegExp, more?: object][] = [
      [
        as("group:staff"),
        /demo: nfs: entry 1: as is "group:staff": one account, not a group: write user:NAME$/,
      ],
      [as("sid:S-1-5-21-1-2-3-1104"), /a local user, as user:NAME/],
      [as("user:OFFICE\\anna"), /a local user, as user:NAME/],
      [as("cert:anna"), /user:NAME, or anonymous$/],
      [as("user:"), /user:NAME, or anonymous$/],
      [as("nfs:sys"), /user:NAME, or anonymous$/],
      [{ nfs: [BY_UID] }, /has no account, so the share needs modes/],
      [{ modes: true, nfs: [{ ...BY_UID, as: null }] }, /as is empty/],
      [{ modes: true, acls: true }, /modes cannot be used with acls/],
      [{ nfs: [{ ...ANNA, squash: "all" }] }, /cannot have both as and squash/],
      [{ nfs: [ANNA], encrypt: true }, /demo: nfs cannot be used with encrypt/],
      [{ nfs: [ANNA], continuouslyAvailable: false }, /demo: nfs cannot be used with continuouslyAvailable/],
      [{}, /fence.copyOnTakeover/, { fence: { copyOnTakeover: true } }],
      [{ nfs: [ANNA] }, /fence.copyOnTakeover/, { fence: { copyOnTakeover: true }, nfs: undefined }],
      [many(limits.nfsExportsMax + 1), /demo: nfs is too long: at most 256 entries/],
    ];
    for (const [share, message, more] of rejected) assert.throws(() => configOf(share, more), { message });
    for (const share of [many(limits.nfsExportsMax), as("anonymous"), { nfs: [], encrypt: true }])
      configOf(share);
  });

  it("count for the digests, in their order", () => {
    const variants = [
      undefined,
      [ANNA],
      [ANNA, BEN],
      [BEN, ANNA],
      [{ ...ANNA, as: BEN.as }],
      [BY_UID],
      [{ ...BY_UID, squash: "none" }],
      [{ ...BY_UID, secure: false }],
    ];
    for (const digest of [rightsDigest, sharesDigest]) {
      const digests = variants.map((nfs) => digest(configOf({ modes: true, nfs }).shares));
      assert.equal(new Set(digests).size, variants.length);
    }
  });

  it("get warnings from --check", () => {
    const hash = ntHash("secret").toString("hex");
    writeFileSync(join(directory, "users"), `anna:${hash}:*\nben:*:*\n`, { mode: 0o600 });
    const warnings = (share: object, more?: object) =>
      checkedConfig(write(share, { users: "users", ...more })).flatMap(
        (line) => /^warning: share demo: (.*)/.exec(line)?.[1] ?? [],
      );
    assert.deepEqual(warnings({ nfs: [ANNA], users: ["user:anna"] }), []);
    assert.deepEqual(warnings({ nfs: [ANNA] }, { nfs: undefined }), [
      "it has NFS exports, and nfs.listen is not set (holdfast up sets it with --nfs)",
    ]);
    assert.deepEqual(warnings({ nfs: [ANNA], users: [] }), [
      "the NFS export to 192.0.2.0/25 serves nobody: user:anna is not among the share's users",
    ]);
    assert.deepEqual(warnings({ nfs: [BEN, ANNA] }), [
      "the NFS export to 192.0.2.0/24 serves nobody: user:ben is disabled, or not in the users file",
      "the NFS export to 192.0.2.0/25 is never used: 192.0.2.0/24 comes first",
    ]);
    assert.deepEqual(warnings({ nfs: [ANNA], networks: ["192.0.2.128/25", "198.51.100.0"] }), [
      "the NFS export to 192.0.2.0/25 serves nobody: it is outside the share's networks (192.0.2.128/25 198.51.100.0)",
      "198.51.100.0 in networks means one host: write for example 198.51.100.0/24 for a network, or 198.51.100.0/32 for that host",
    ]);
    assert.deepEqual(warnings({ nfs: ["0.0.0.0=anna"] }), [
      "the NFS export to 0.0.0.0 matches no client: write 0.0.0.0/0 for all",
    ]);
    const byUid = { modes: true, nfs: [BY_UID] };
    assert.deepEqual(warnings({ ...byUid, users: ["nfs:sys"] }), []);
    assert.match(warnings({ ...byUid, users: ["user:anna"] }).join(), /serves nobody: nfs:sys is not among/);
    assert.match(warnings({ ...byUid, writers: [] }).join(), /is read-only: nfs:sys is not among/);
    for (const networks of [["192.0.2.7"], ["192.0.0.0/16"], ["::ffff:192.0.2.0/120"]])
      assert.deepEqual(warnings({ nfs: [ANNA, "*=anna"], networks }), []);
  });

  it("squash root and need a low port by default, unless they have an account", () => {
    const nfs = ["::1=anonymous", "::2", "::3(all_squash,anonuid=0,insecure)"];
    const exposure = new Rights(configOf({ modes: true, nfs }), nullLog).exposures?.get("demo");
    assert.deepEqual(
      ["::1", "::2", "::3", "::4"].map((address) => exposure?.nfsExport(address)),
      [
        { principal: "anonymous", readOnly: false, secure: false },
        {
          principal: "nfs:sys",
          readOnly: false,
          secure: true,
          authSys: { squash: "root", anonUid: 65534, anonGid: 65534 },
        },
        {
          principal: "nfs:sys",
          readOnly: true,
          secure: false,
          authSys: { squash: "all", anonUid: 0, anonGid: 65534 },
        },
        null,
      ],
    );
  });

  describe("at a running node", () => {
    const ADDRESS = "192.0.2.5";
    let world: SmbWorld;
    let rights: Rights;
    let admin: UsersAdmin;
    const principal = () => rights.exposures?.get("demo")?.nfsExport(ADDRESS)?.principal ?? null;

    class NfsClient extends PosixClient {
      override dial({ node }: TestNode): void {
        this.channel = node.connect(
          { principal: this.principal, address: ADDRESS, protocol: "nfs" },
          () => {},
        );
      }
    }

    async function handlesLater(): Promise<number> {
      for (let i = 0; i < 8; i++) {
        world.time.advance(250);
        await quiet();
      }
      return world.coordinator.state.counts().handles;
    }

    beforeEach(async () => {
      world = new SmbWorld();
      const { runtime } = await world.server("n1");
      const node = world.nodes.get("n1") ?? assert.fail();
      const replica = replicaOf(world.coordinator, "n1");
      const users = await Users.open(undefined, runtime);
      const sources = write({ nfs: [ANNA, BEN] });
      rights = new Rights(loadConfig(sources), nullLog, sources);
      rights.follow(users);
      followUsers(users, replica);
      void new Revocation({ runtime, replica, core: node.node.core, users, rights });
      admin = new UsersAdmin({
        nodeName: "n1",
        replica,
        clock: runtime.clock,
        timeoutMs: 1_000,
        users,
        unguarded: undefined,
      });
      assert.equal(principal(), null);
      for (const name of ["anna", "ben"])
        await admin.change({ name, action: "passwd", ntHash: ntHash(name) });
      const client = new NfsClient(1, "user:anna");
      assert.equal((await client.askForSession(node)).error?.message, undefined);
      await client.openFile("a.txt");
      assert.deepEqual(
        [principal(), linesOf(rights.conditions(), "warning"), await handlesLater()],
        ["user:anna", [], 1],
      );
    });

    for (const change of [{ action: "remove" }, { action: "disable" }] satisfies v1.IChangeUserRequest[])
      it(`end with users ${change.action}, with their opens, and no later entry takes their place`, async () => {
        await admin.change({ name: "anna", ...change });
        assert.deepEqual([principal(), await handlesLater()], [null, 0]);
        assert.match(
          linesOf(rights.conditions(), "warning").join(),
          /serves nobody: user:anna is disabled, or not in the cluster/,
        );
      });

    it("believe no uid while modes waits for a restart", async () => {
      write({ modes: true, nfs: [BY_UID, ANNA] });
      await rights.reload();
      assert.equal(principal(), null);
      assert.match(linesOf(rights.conditions(), "warning").join(), /serves nobody until modes is in effect/);
    });

    it("give their account its ids at once, and the gid of a group to all its members", async () => {
      const ids = () => rights.identityOf("user:anna").posix;
      await admin.change({ name: "ben", action: "add-group", group: "wheel" });
      await admin.change({ name: "ben", action: "set-gid", group: "wheel", gid: 0 });
      await admin.change({ name: "anna", action: "add-group", group: "Wheel" });
      await admin.change({ name: "anna", action: "add-group", group: "sales" });
      await admin.change({ name: "ben", action: "remove" });
      assert.equal(ids(), undefined);
      await admin.change({ name: "anna", action: "set-ids", ids: { uid: 2001, gid: 100 } });
      await admin.change({ name: "anna", action: "passwd", ntHash: ntHash("another") });
      assert.deepEqual(ids(), { uid: 2001, gid: 100, gids: [100, 0] });
      await admin.change({ name: "anna", action: "set-gid", group: "wheel" });
      assert.deepEqual(ids()?.gids, [100]);
      await admin.change({ name: "anna", action: "set-ids" });
      assert.equal(ids(), undefined);
    });

    it("have a principal that no user or certificate gets", async () => {
      await assert.rejects(admin.change({ name: "anna", action: "disable", principal: NFS_SYS }), /reserved/);
      assert.throws(() => parseUsers(`anna:*:*:${NFS_SYS}`), /reserved/);
      assert.equal(
        provenName({ getAuthContext: () => ({ sslPeerCertificate: { subject: { CN: NFS_SYS } } }) }),
        "",
      );
    });

    it("outlast a new password, and follow the file", async () => {
      await admin.change({ name: "anna", action: "passwd", ntHash: ntHash("another") });
      assert.equal(await handlesLater(), 1);
      write({ nfs: [BEN, ANNA] });
      await rights.reload();
      assert.deepEqual([principal(), await handlesLater()], ["user:ben", 0]);
    });
  });
});
