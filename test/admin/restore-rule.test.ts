import assert from "node:assert/strict";
import { grantedBy } from "../../src/acl/access-check.js";
import { type Ace, AceFlag, Control, type Descriptor } from "../../src/acl/descriptor.js";
import { inherit, INHERITABLE, reinherit } from "../../src/acl/inheritance.js";
import { type Directory, type Permissions, RestoreRule } from "../../src/admin/tree/restore-rule.js";
import { type Labels, may, X_OK } from "../../src/modes/rules.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { access } from "../../src/wire/access.js";
import { WellKnownSid } from "../../src/wire/sid.js";
import { repeats, seedOr } from "../soak.js";

const seed = seedOr(1);
const ROUNDS = repeats(1_000, 100_000);
const { EVERYONE, OWNER_RIGHTS, CREATOR_OWNER } = WellKnownSid;
const subsetsOf = <T>([first, second]: readonly [T, T]) => [[], [first], [second], [first, second]];

describe(`the rule of restores (SEED=${seed})`, () => {
  const TOKENS = ["anna", "ben"].flatMap((user) =>
    subsetsOf(["sales", "staff"]).map((groups) => new Set([user, EVERYONE, ...groups])),
  );
  const USERS = [1, 2, 3].flatMap((uid) => subsetsOf([10, 20]).map((gids) => ({ uid, gid: 30, gids })));
  const withAcl = (descriptor: Descriptor, type: Permissions["type"] = "directory"): Directory => ({
    path: "",
    type,
    labels: { uid: 0, gid: 0, mode: 0 },
    descriptor,
  });
  const withModes = (labels: Labels, path = "", type: Permissions["type"] = "directory"): Directory => ({
    path,
    type,
    labels,
    descriptor: null,
  });
  const randomAcl = (random: Prng): Descriptor => ({
    control: random.pick([0, Control.AUTO_INHERITED, Control.AUTO_INHERITED, Control.PROTECTED]),
    owner: random.pick(["anna", "anna", "ben"]),
    group: null,
    dacl: random.chance(0.05)
      ? null
      : Array.from({ length: random.below(5) }, () => ({
          allow: random.chance(0.75),
          flags: random.chance(0.5) ? INHERITABLE : random.below(32),
          mask: random.pick([1, 2, 3, access.writeDac, access.all]),
          sid: random.pick(["anna", "ben", "sales", "staff", EVERYONE, OWNER_RIGHTS, CREATOR_OWNER]),
        })),
  });
  const randomLabels = (random: Prng) => ({
    uid: random.pick([0, 1, 1, 2]),
    gid: random.pick([10, 20]),
    mode: random.below(0o1000),
  });

  it("gives no user more than the old ACL and the present one, whatever his groups are", () => {
    const random = Prng.fromSeed(seed);
    let narrowed = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const [old, before, now, existing] = [0, 1, 2, 3].map(() => randomAcl(random)) as [
        Descriptor,
        Descriptor,
        Descriptor,
        Descriptor,
      ];
      const isDirectory = random.chance(0.5);
      const type = isDirectory ? "directory" : "other";
      const replaces = random.chance(0.5);
      const rule = new RestoreRule("acls", false);
      const ancestors = { old: [withAcl(before)], present: [withAcl(now)] };
      const given = rule.permissionsOf(
        "f",
        withAcl(old, type),
        ancestors,
        replaces ? { replaced: withAcl(existing, type) } : {},
      );
      const result = given?.descriptor ?? assert.fail();
      const inherits = old.control === Control.AUTO_INHERITED && now.dacl !== null;
      const present = replaces ? existing : inherits ? reinherit(now, old, isDirectory) : old;
      const loses = TOKENS.some((sids) => grantedBy(old, sids) & ~grantedBy(result, sids));
      if (loses)
        assert.ok(
          rule.notices.some(({ kind }) => kind === "narrowed"),
          `round ${round} is silent`,
        );
      narrowed += Number(loses);
      for (const sids of TOKENS)
        assert.equal(
          grantedBy(result, sids) & ~(grantedBy(old, sids) & grantedBy(present, sids)),
          0,
          JSON.stringify({ round, sids: [...sids], old, present, result }),
        );
    }
    assert.ok(narrowed > ROUNDS / 10);
  });

  it("changes nothing in a tree that has not changed", () => {
    const random = Prng.fromSeed(seed);
    for (let round = 0; round < ROUNDS; round++) {
      const parent = randomAcl(random);
      const old = withAcl(
        random.chance(0.5)
          ? inherit(parent, parent, true)
          : { ...randomAcl(random), control: Control.PROTECTED },
      );
      const rule = new RestoreRule("acls", false);
      const ancestors = { old: [withAcl(parent)], present: [withAcl(parent)] };
      assert.deepEqual(
        rule.permissionsOf("f", old, ancestors, random.chance(0.5) ? { replaced: old } : {}),
        old,
      );
      assert.deepEqual(rule.notices, []);
    }
  });

  it("lets a directory pass on neither what its parent has lost, nor what it has gained", () => {
    const parentFor = (...sids: string[]): Descriptor => ({
      control: Control.AUTO_INHERITED,
      owner: "anna",
      group: null,
      dacl: sids.map((sid): Ace => ({ allow: true, flags: INHERITABLE, mask: access.all, sid })),
    });
    const [before, now] = [parentFor("anna", "ben"), parentFor("anna", "carl")];
    const old = withAcl(inherit(before, before, true));
    const ancestors = { old: [withAcl(before)], present: [withAcl(now)] };
    const [rule, forced] = [new RestoreRule("acls", false), new RestoreRule("acls", true)];
    assert.deepEqual(rule.permissionsOf("q1", old, ancestors, {})?.descriptor?.dacl, [
      { allow: true, flags: INHERITABLE | AceFlag.INHERITED, mask: access.all, sid: "anna" },
    ]);
    assert.equal(forced.permissionsOf("q1", old, ancestors, {}), old);
    assert.deepEqual(
      [...rule.notices, ...forced.notices].map(({ kind, accounts }) => `${kind} ${accounts.join()}`),
      ["withheld carl", "narrowed ben", "widened ben"],
    );
  });

  it("gives no user more than the old mode and the present one, nor a file that he owned only once", () => {
    const random = Prng.fromSeed(seed);
    for (let round = 0; round < ROUNDS; round++) {
      const [old, present] = [randomLabels(random), randomLabels(random)];
      const rule = new RestoreRule("modes", false);
      const file = (labels: Labels) => withModes(labels, "f", "other");
      const { labels } =
        rule.permissionsOf("f", file(old), { old: [], present: [] }, { replaced: file(present) }) ??
        assert.fail();
      const context = JSON.stringify({ old, present, labels });
      assert.ok(labels.uid === 0 || (labels.uid === old.uid && labels.uid === present.uid), context);
      assert.equal(rule.notices.length, labels === old ? 0 : 1, context);
      for (const user of USERS)
        for (const right of [1, 2, 4]) {
          const has = (each: Labels) => may(user, { ...each, type: "file" }, right);
          assert.ok(!has(labels) || (has(old) && has(present)), context);
        }
    }
  });

  it("fills no directory that a user can reach who could not before", () => {
    const random = Prng.fromSeed(seed);
    let filled = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const old = ["", "a", "a/b"].map((path) => withModes(randomLabels(random), path));
      const present = old.map((each) =>
        random.chance(0.5) ? each : withModes(randomLabels(random), each.path),
      );
      if (new RestoreRule("modes", false).obstacle("f", { old, present }) !== null) continue;
      filled += 1;
      for (const user of USERS) {
        const reaches = (all: Directory[]) =>
          all.every(({ labels }) => may(user, { ...labels, type: "directory" }, X_OK));
        assert.ok(!reaches(present) || reaches(old), JSON.stringify({ old, present, user }));
      }
    }
    assert.ok(filled > ROUNDS / 10);
  });
});
