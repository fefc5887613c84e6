import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect } from "node:util";
import { followUsers, ignoredUsers } from "../../../src/node/open-users.js";
import { UsersAdmin, type UsersAdminParts } from "../../../src/admin-server/users.js";
import { byNtlm, loginRecord } from "../../../src/auth/users/logins.js";
import { formatHash, hashPassword, ntHash, tokenDigest } from "../../../src/auth/users/passwords.js";
import { membershipOf, recordOf } from "../../../src/auth/users/records.js";
import { Users } from "../../../src/auth/users/users.js";
import { wholeCommand } from "../../../src/wire/decoded.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { World } from "../../filenode/world.js";
import { World as StateWorld } from "../../state/harness.js";
import { replicaOf } from "./replica.js";

const HASH = ntHash("right");
const token = (label: string) => ({ label, digest: tokenDigest(label) });

describe("users in the cluster", () => {
  let directory: string;
  let world: World;
  let users: Users;
  let parts: UsersAdminParts;
  let admin: UsersAdmin;
  const passwd = (name: string, password = "right") =>
    admin.change({ name, action: "passwd", ntHash: ntHash(password) });

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-users-"));
    const text = `Carla:${HASH.toString("hex")}:*:scanner\ncarla:*:$token$old$${tokenDigest("old")}\n`;
    writeFileSync(join(directory, "users"), text, { mode: 0o600 });
    world = new World();
    world.init();
    const runtime = world.time.runtime(1);
    const replica = replicaOf(world.coordinator, "n1");
    users = await Users.open(join(directory, "users"), runtime);
    followUsers(users, replica);
    parts = { nodeName: "n1", replica, clock: runtime.clock, timeoutMs: 1_000, users, unguarded: undefined };
    admin = new UsersAdmin(parts);
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("hide those of the file, and keep their principal and tokens", async () => {
    assert.deepEqual(await passwd("CARLA", "new"), { hidesFile: true });
    const { name, principal, ntHash: hash } = users.find("carla") ?? assert.fail();
    assert.deepEqual([name, principal, hash], ["Carla", "scanner", ntHash("new")]);
    assert.equal(users.byToken("old")?.name, "Carla");
    await admin.change({ name: "carla", action: "remove-token", token: { label: "old" } });
    assert.equal(users.byToken("old"), null);
    await assert.rejects(
      admin.change({ name: "carla", action: "remove" }),
      /in the users file of n1, and would stay/,
    );
  });

  it("are imported without ending a session, and without bringing an old password back", async () => {
    const carla = users.find("carla") ?? assert.fail();
    const key = Buffer.alloc(16, 1);
    const seal = loginRecord(byNtlm(carla, HASH), key);
    const request = { users: [recordOf(carla)] };
    assert.deepEqual(await admin.import(request), { kept: [] });
    assert.ok(users.find("carla")?.inCluster && users.isLoginRecordValid(seal, key));
    await passwd("carla", "new");
    assert.deepEqual(await admin.import(request), { kept: ["Carla"] });
    assert.equal(users.isLoginRecordValid(seal, key), false);
    await admin.import({ ...request, replace: true });
    assert.deepEqual(users.find("carla")?.ntHash, HASH);
    const without = await Users.open(undefined, world.time.runtime(2));
    assert.ok(without.isLoginRecordValid(seal, key), "a node without a file cannot judge a file's login");
  });

  it("do not get in by a password that was changed while it was being checked", async () => {
    const passwordHash = formatHash(await hashPassword("right", new Uint8Array(16)));
    await admin.change({ name: "anna", action: "passwd", passwordHash });
    const login = users.login("anna", "right");
    await admin.change({ name: "anna", action: "disable" });
    assert.equal(await login, null);
  });

  it("lose no change to another that is made at the same moment", async () => {
    await passwd("anna");
    const first = passwd("anna", "new");
    const second = admin.change({ name: "anna", action: "add-token", token: token("phone") });
    await Promise.all([first, assert.rejects(second, /changed meanwhile/)]);
    assert.deepEqual(users.find("anna")?.ntHash, ntHash("new"));
  });

  it("are listed in pages and named in events, without a hash", async () => {
    const events: v1.IEvent[] = [];
    replicaOf(world.coordinator, "n1").onEvents((fresh) => events.push(...fresh));
    await passwd("ben");
    await passwd("anna");
    await admin.change({ name: "anna", action: "add-token", token: token("phone"), requestedBy: "root" });
    const first = await admin.list({ limit: 2 });
    const second = await admin.list({ limit: 2, pageToken: first.nextPageToken ?? "" });
    const anna = {
      name: "anna",
      principal: "user:anna",
      smb: true,
      password: false,
      tokens: ["phone"],
      sid: "",
      ids: null,
      groupIds: [],
      groups: [],
    };
    assert.deepEqual(first.users?.[0], { ...anna, inCluster: true, inFile: false });
    assert.deepEqual([second.users?.map(({ name }) => name), second.nextPageToken], [["Carla"], ""]);
    assert.equal(events.at(-1)?.text, "user anna has a new token phone, by root");
    assert.doesNotMatch(inspect(events, { depth: null }), /ntHash|digest/);
  });

  it("are refused what a users file could not hold", async () => {
    await passwd("anna");
    const requests: [v1.IChangeUserRequest, RegExp][] = [
      [{ name: "a:b", action: "passwd", ntHash: HASH }, /cannot be a user's name/],
      [{ action: "passwd" }, /needs nt_hash or password_hash/],
      [{ action: "passwd", ntHash: HASH.subarray(1) }, /NT hash has 15 bytes/],
      [{ action: "passwd", passwordHash: "plain" }, /has an unknown format/],
      [{ action: "passwd", ntHash: HASH, principal: "a\nb" }, /control characters/],
      [{ action: "add-token", token: { label: "x", digest: "short" } }, /not a SHA-256/],
      [{ action: "remove-token", token: { label: "x" } }, /has no token x/],
      [{ name: "nobody", action: "disable" }, /has no user nobody/],
      [{ action: "promote" }, /no action "promote"/],
    ];
    for (const [request, why] of requests)
      await assert.rejects(admin.change({ name: "anna", ...request }), why);
  });

  it("have limits, and the largest import fits the log", async () => {
    const tokens = Array.from({ length: limits.tokensPerUserMax }, (_, i) =>
      token(String(i).padEnd(32, "x")),
    );
    const many = (length: number) => Array.from({ length }, (_, i) => ({ name: `user${i}`, tokens }));
    assert.ok(JSON.stringify(many(limits.usersPerImportMax)).length < limits.commandBytesMax);
    await admin.import({ users: many(limits.usersPerImportMax) });
    await assert.rejects(admin.import({ users: many(limits.usersPerImportMax + 1) }), /at most 64 users/);
    await assert.rejects(
      admin.change({ name: "user0", action: "add-token", token: token("x") }),
      /at most 100/,
    );
    for (let i = limits.usersPerImportMax; i < limits.usersMax - 1; i++)
      world.coordinator.state.apply(wholeCommand(added(`user${i}`)), { index: i, clusterTimeMs: 0 });
    await passwd("last");
    await assert.rejects(passwd("one more"), /30000 users, which is the limit/);
    await passwd("last", "new");
  }).timeout(60_000);

  it("can only be removed where other hosts reach gRPC without TLS", async () => {
    await passwd("anna");
    const open = new UsersAdmin({ ...parts, unguarded: "192.0.2.1:7401" });
    const rejection = /without tls any client that reaches 192.0.2.1:7401/;
    await assert.rejects(open.change({ name: "anna", action: "passwd", ntHash: HASH }), rejection);
    await assert.rejects(open.import({ users: [{ name: "ben" }] }), rejection);
    const config = { listen: { grpc: "192.0.2.1:7401" }, cluster: { members: [] } } as never;
    assert.match(ignoredUsers(config, parts.replica.state), /users cannot log in/);
    await open.change({ name: "anna", action: "remove" });
    assert.equal(ignoredUsers(config, parts.replica.state), "");
    assert.equal(users.find("anna"), null);
  });

  it("keep their groups and SID over a new password, and while disabled", async () => {
    await admin.import({ users: [{ name: "ben", groups: [{ name: "Old", sid: "S-1-22-2-100" }] }] });
    await passwd("anna");
    for (const group of ["old", "sales", "OLD", "gone"])
      await admin.change({ name: "anna", action: "add-group", group });
    await admin.change({ name: "anna", action: "remove-group", group: "Gone" });
    await admin.change({ name: "anna", action: "set-sid", sid: "s-1-5-21-1-2-3-4" });
    await passwd("anna", "another");
    await admin.change({ name: "anna", action: "disable" });
    const { sid, groups } = users.find("anna") ?? assert.fail();
    assert.deepEqual(
      [sid, groups],
      ["S-1-5-21-1-2-3-4", [{ name: "Old", sid: "S-1-22-2-100" }, { name: "sales" }]],
    );
    for (const bad of [
      { action: "set-sid", sid: "x" },
      { action: "add-group" },
      { action: "remove-group", group: "x" },
    ])
      await assert.rejects(admin.change({ name: "anna", ...bad }), { code: ErrorCode.INVALID_ARGUMENT });
  });

  it("have groups and a SID from level 5 on", () => {
    const state = new StateWorld();
    for (const version of [4, 5]) {
      state.ok({ raiseLevel: { level: version, clusterUid: "0".repeat(32) } });
      const name = `user${version}`;
      state.ok({
        setUser: {
          user: { key: name, name, principal: name, sid: "S-1-5-9", groups: [{ name: "g" }] },
          what: "added",
        },
      });
    }
    state.restart();
    assert.deepEqual(
      Array.from(state.machine.users(), ({ sid, groups }) => [sid, groups.length]),
      [
        ["", 0],
        ["S-1-5-9", 1],
      ],
    );
  });

  it("have ids on disk from cluster version 11 on, also those of root", () => {
    const state = new StateWorld();
    for (const version of [10, 11]) {
      state.ok({ raiseLevel: { level: version, clusterUid: "0".repeat(32) } });
      const name = `user${version}`;
      const user = {
        key: name,
        name,
        principal: name,
        ids: { uid: 0, gid: 0 },
        groups: [{ name: "wheel", gid: 0 }, { name: "sales" }],
      };
      state.ok({ setUser: { user, what: "added" } });
    }
    state.restart();
    assert.deepEqual(
      Array.from(state.machine.users(), membershipOf).map(({ ids, groups }) => [ids, groups]),
      [
        [undefined, [{ name: "wheel" }, { name: "sales" }]],
        [{ uid: 0, gid: 0 }, [{ name: "wheel", gid: 0 }, { name: "sales" }]],
      ],
    );
  });

  it("wait for level 4, and are on disk from then on", () => {
    const state = new StateWorld();
    state.refused(added("anna"), ErrorCode.NOT_SUPPORTED);
    state.ok({ raiseLevel: { level: 4, clusterUid: "0".repeat(32) } });
    state.ok(added("anna"));
    const ifRevision = state.ok(added("ben")).revision ?? 0;
    state.flush();
    state.ok({ setUser: { ...added("ben").setUser, removed: true, ifRevision } });
    state.restart();
    assert.deepEqual(
      Array.from(state.machine.users(), ({ key, ntHash }) => [key, Buffer.from(ntHash)]),
      [["anna", HASH]],
    );
  });
});

function added(name: string): v1.ICommand {
  return { setUser: { user: { key: name, name, principal: name, ntHash: HASH }, what: "added" } };
}
