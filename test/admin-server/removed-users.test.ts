import assert from "node:assert/strict";
import type { FileGrants } from "../../src/admin-server/removed-users.js";
import { UsersAdmin } from "../../src/admin-server/users.js";
import { ntHash } from "../../src/auth/users/passwords.js";
import { membershipOf } from "../../src/auth/users/records.js";
import { realClock } from "../../src/runtime/index.js";
import { NEWEST_LEVEL } from "../../src/state/versions.js";
import { accountProblem } from "../../src/wire/export-entries.js";
import type { v1 } from "../../src/wire/index.js";
import { World } from "../state/harness.js";

const NO_FILE: FileGrants = { shares: [], consoleOperators: [], administrators: [] };
const PLANS = {
  path: "/srv/plans",
  users: ["user:Anna", "user:anna", "user:ben", "cert:anna"],
  writers: ["user:anna"],
  nfs: [
    { from: "192.0.2.0/24", as: "user:ANNA" },
    { from: "0.0.0.0/0", as: "user:ben" },
  ],
};

describe("a removed user", () => {
  let world: World;
  let file: FileGrants;
  let meanwhile: () => void;
  const admin = () =>
    new UsersAdmin({
      nodeName: "n1",
      replica: {
        state: world.machine,
        readBarrier: async () => 0,
        async propose(command: v1.ICommand) {
          meanwhile();
          return world.run(command);
        },
      },
      clock: realClock,
      timeoutMs: 1_000,
      users: { inFile: new Map(), members: () => [...world.machine.users()].map(membershipOf).values() },
      unguarded: undefined,
      fileGrants: () => file,
    });
  const add = (name: string, principal = "") =>
    admin().change({ name, principal, action: "passwd", ntHash: ntHash("x") });
  const remove = () => admin().change({ name: "anna", action: "remove" });
  const definition = () =>
    world.machine.cluster().shares.find(({ name }) => name === "plans")?.definition ?? "";
  const define = (settings: object) =>
    world.ok({
      defineShare: { share: { name: "plans", definition: JSON.stringify(settings) }, replaces: definition() },
    });
  const plans = () => JSON.parse(definition()) as typeof PLANS;
  async function begin(level: number): Promise<void> {
    [world, file, meanwhile] = [new World({ level }), NO_FILE, () => {}];
    await add("anna");
    define(PLANS);
  }
  beforeEach(() => begin(NEWEST_LEVEL));

  it("leaves the shares' lists, and her export serves no later user and still hides the next", async () => {
    await remove();
    const { users, writers, nfs } = plans();
    assert.deepEqual([users, writers], [["user:ben", "cert:anna"], []]);
    assert.deepEqual(
      nfs.map(({ as }) => as),
      ["user:ANNA#removed", "user:ben"],
    );
    assert.equal(accountProblem(nfs[0]?.as ?? ""), "");
    await assert.rejects(add("ANNA#removed"), /cannot be a user's name/);
    assert.deepEqual((await admin().list({})).users, []);
  });

  it("has successors with SIDs of their own, also after a restart and by an import", async () => {
    const sids = [world.machine.user("anna")?.sid];
    for (const create of [() => add("Anna"), () => admin().import({ users: [{ name: "anna" }] })]) {
      await remove();
      world.restart();
      await create();
      await add("anna");
      sids.push(world.machine.user("anna")?.sid);
    }
    assert.equal(new Set(sids).size, 3);
  });

  it("has no successor while the configuration file names her", async () => {
    await remove();
    file = {
      shares: [{ name: "docs", writers: ["user:anna"] }],
      consoleOperators: ["Anna"],
      administrators: ["user:anna"],
    };
    await assert.rejects(add("anna"), /has it in share docs, console.operators, domain.administrators/);
    file = NO_FILE;
    await add("anna");
  });

  it("stays, if a share was changed during the removal", async () => {
    meanwhile = () => define({ ...PLANS, hidden: true });
    await assert.rejects(remove(), /share plans was changed meanwhile/);
    assert.ok(world.machine.user("anna"));
    assert.deepEqual(plans(), { ...PLANS, hidden: true });
  });

  it("leaves the rights of a principal that another user has too", async () => {
    await add("twin", "user:anna");
    await remove();
    assert.deepEqual(plans().users, PLANS.users);
  });

  it("changes no share below cluster version 15", async () => {
    await begin(14);
    await remove();
    assert.deepEqual([plans(), world.machine.removedUser("anna")], [PLANS, undefined]);
  });
});
