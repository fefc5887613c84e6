import assert from "node:assert/strict";
import { type Account, ClusterAccounts } from "../../src/auth/accounts.js";
import { absentDomainUser, isAdministrator, localSid, PrincipalList } from "../../src/auth/identity.js";
import {
  parseUsers,
  withAccount,
  withGroup,
  withoutGroup,
  withoutUser,
  withSid,
} from "../../src/auth/users/users-file.js";
import { limits } from "../../src/wire/limits.js";

const FILE = `anna:*:*
anna:*:$group$Sales
anna:*:$group$old$S-1-22-2-100
ben:*:*
ben:*:$sid$S-1-5-21-1-2-3-1001
ben:*:$group$OLD
ben:*:$group$Administrators
`;

function accountsOf(text: () => string, more = {}): ClusterAccounts {
  return new ClusterAccounts({ clusterId: "office", members: () => parseUsers(text()).values(), ...more });
}

describe("local accounts", () => {
  it("derive SIDs as they always have: ACLs on disk name them", () => {
    assert.equal(localSid("office", "user:anna"), "S-1-5-21-497943128-669048719-1923356931-400003357");
    assert.notEqual(localSid("other", "user:anna"), localSid("office", "user:anna"));
  });

  it("have their own SID first, then their groups, then those of every user", () => {
    const accounts = accountsOf(() => FILE);
    const everybody = ["S-1-5-32-545", "S-1-1-0", "S-1-5-2", "S-1-5-11"];
    assert.deepEqual(accounts.identityOf("user:anna"), {
      name: "user:anna",
      sids: [
        localSid("office", "user:anna"),
        localSid("office", "group:sales"),
        "S-1-22-2-100",
        ...everybody,
      ],
      groups: ["sales", "old"],
    });
    assert.deepEqual(accounts.identityOf("user:ben").sids, [
      "S-1-5-21-1-2-3-1001",
      "S-1-22-2-100",
      "S-1-5-32-544",
      ...everybody,
    ]);
    assert.deepEqual(accounts.identityOf("backup").sids, [localSid("office", "backup"), ...everybody]);
  });

  it("are administrators by their group or by the configuration", () => {
    const accounts = accountsOf(() => FILE, { administrators: ["backup"] });
    const are = ["user:anna", "user:ben", "backup"].map((name) => isAdministrator(accounts.identityOf(name)));
    assert.deepEqual(are, [false, true, true]);
  });

  it("leave a group with the next refresh", () => {
    let text = FILE;
    const accounts = accountsOf(() => text);
    const sales = new PrincipalList(["group:SALES"]);
    assert.ok(sales.includes(accounts.identityOf("user:anna")));
    text = withoutGroup(text, "Anna", "sales");
    accounts.refresh();
    assert.ok(!sales.includes(accounts.identityOf("user:anna")));
  });

  it("are found by name and by SID, before the domain is asked", async () => {
    const carl: Account = { sid: "S-1-5-21-7-8-9-1104", name: "carl", domain: "AD", kind: "user" };
    const domain = {
      lookupSid: async (sid: string) => (sid === carl.sid ? carl : null),
      lookupName: async (name: string) => (["AD\\carl", "AD\\anna"].includes(name) ? carl : null),
    };
    const accounts = accountsOf(() => FILE, {
      domain: () => domain,
      principals: () => ["backup", "user:gone"],
    });
    const expected: Record<string, string | undefined> = {
      ANNA: "OFFICE\\anna",
      "user:ben": "OFFICE\\ben",
      "office\\ben": "OFFICE\\ben",
      "group:sales": "OFFICE\\Sales",
      "S-1-22-2-100": "OFFICE\\old",
      backup: "OFFICE\\backup",
      everyone: "\\Everyone",
      "BUILTIN\\Users": "BUILTIN\\Users",
      "AD\\anna": "AD\\carl",
      "user:sales": undefined,
      "user:gone": undefined,
      "": undefined,
    };
    for (const [name, shown] of Object.entries(expected)) {
      const account = await accounts.lookupName(name);
      assert.equal(account === null ? undefined : `${account.domain}\\${account.name}`, shown, name);
      if (account !== null) assert.deepEqual(await accounts.lookupSid(account.sid), account);
    }
  });
});

describe("a list of principals", () => {
  it("takes no certificate for the group or SID that it is named after", () => {
    const accounts = accountsOf(() => "");
    assert.ok(!new PrincipalList(["group:sales"]).includes(accounts.identityOf("group:sales")));
  });

  it("may include an absent domain user only if it names a SID", () => {
    const absent = absentDomainUser("sid:S-1-5-21-7-8-9-1104") ?? assert.fail();
    assert.ok(new PrincipalList(["group:S-1-5-21-7-8-9-513"]).includes(absent));
    assert.ok(!new PrincipalList(["group:sales", "user:anna"]).includes(absent));
    assert.equal(absentDomainUser("user:anna"), undefined);
  });
});

describe("SIDs and groups in a users file", () => {
  it("outlast a new password, and go with their user", () => {
    const text = withAccount(withSid(FILE, "ben", "S-1-5-9"), { name: "ben", ntHash: null, password: null });
    const { sid, groups } = parseUsers(text).get("ben") ?? assert.fail();
    assert.deepEqual([sid, groups?.length], ["S-1-5-9", 2]);
    assert.doesNotMatch(withoutUser(text, "ben"), /ben/);
  });

  it("are rejected with their line when malformed, repeated or too many", () => {
    for (const line of [
      "ben:*:$sid$S-1-5-9",
      "anna:*:$sid$x",
      "anna:*:$group$",
      "anna:*:$group$a:b",
      "anna:*:$group$a$b",
      "anna:*:$group$sales",
      "carl:*:$group$a",
    ])
      assert.throws(() => parseUsers(FILE + line), /line 8: /, line);
    let text = "anna:*:*\n";
    for (let i = 0; i < limits.groupsPerUserMax; i++) text = withGroup(text, "anna", { name: `g${i}` });
    assert.equal(parseUsers(text).get("anna")?.groups?.length, limits.groupsPerUserMax);
    assert.throws(() => parseUsers(withGroup(text, "anna", { name: "more" })), /more than 128 groups/);
  });
});
