import assert from "node:assert/strict";
import { checkConfig } from "../../src/node/config.js";
import { AccountCheck, type Lists, withPrincipals } from "../../src/node/principals.js";
import { Rights } from "../../src/node/rights.js";
import { nullLog } from "../../src/runtime/null.js";
import { linesOf } from "../conditions.js";

const members = [
  { name: "anna", principal: "user:anna", groups: [{ name: "Staff" }] },
  { name: "admin", principal: "user:admin" },
];
const TLS = { tls: { operators: ["admin"] } };

describe("an entry in a list of accounts", () => {
  const doubts = (config: Omit<Lists, "shares">, ...list: string[]) =>
    new AccountCheck(config, { members, source: "the cluster" }).doubts(
      withPrincipals(list, "domain" in config),
    );

  it("is wrong, and gets the right spelling, if it can mean no account or another one", () => {
    for (const config of [TLS, { ...TLS, domain: {} }])
      for (const [entry, spelling] of [
        ["user:OFFICE\\anna", /user:anna for a local user.*holdfast domain sid/],
        ["user:anna@office.test", /holdfast domain sid/],
        ["OFFICE\\ben", /holdfast domain sid/],
        ["@staff", /write group:staff/],
        ["User:anna", /write user:anna/],
        ["user: anna", /without spaces/],
        ["S-1-5-21-1-2-3-1104", /write sid:S-1-5-21-1-2-3-1104/],
      ] as const) {
        const [doubt, ...more] = doubts(config, entry);
        assert.deepEqual([doubt?.entry, doubt?.isWrong, more], [entry, true, []]);
        assert.match(doubt?.why ?? "", spelling);
      }
    assert.deepEqual(
      doubts({}, "anna", "staff").map(({ isWrong }) => isWrong),
      [true, true],
    );
  });

  it("gets a warning if it may be a certificate, or an account that is yet to be made", () => {
    const found = doubts(TLS, "anna", "user:carl", "group:Sales Team");
    assert.deepEqual(
      found.map(({ why, isWrong }) => [why, isWrong]),
      [
        ["does not mean the user anna: write user:anna, or cert:anna for a certificate", false],
        ["is not in the cluster", false],
        ["has no member in the cluster", false],
      ],
    );
  });

  it("passes if it means one", () => {
    const right = ["user:ANNA", "group:staff", "group:S-1-5-21-1-2-3-512", "sid:S-1-1-0", "backup", "admin"];
    for (const list of [right, ["cert:anna"], ["anna", "user:anna"]])
      assert.deepEqual(doubts(TLS, ...list), []);
    assert.deepEqual(doubts({}, "anonymous"), []);
  });
});

describe("a configuration that names a user with a domain", () => {
  const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };
  const rightsIn = (more: object) => {
    const shares = [
      { name: "sales", path: ".", users: ["user:OFFICE\\anna", "cert:backup"], writers: ["user:anna"] },
    ];
    const console = { listen: "127.0.0.1:7801", operators: ["OFFICE\\anna"] };
    const config = {
      name: "n1",
      data: "data",
      cluster: { id: "c", members: [member] },
      shares,
      console,
      ...more,
    };
    return new Rights(checkConfig(config, "/"), nullLog);
  };

  it("starts, warns, and beside a domain gives the local user of that name nothing", () => {
    const administrators = ["user:OFFICE\\anna", "user:Ben"];
    const rights = rightsIn({ domain: { name: "OFFICE", winbind: true, administrators } });
    assert.deepEqual(
      [rights.rightOf("user:anna", "sales"), rights.rightOf("backup", "sales")],
      ["none", "read"],
    );
    assert.deepEqual(rights.consoleOperators, []);
    const isAdministrator = (principal: string) => rights.identityOf(principal).sids.includes("S-1-5-32-544");
    assert.deepEqual(["user:anna", "user:ben"].map(isAdministrator), [false, true]);
    for (const where of ["share sales: user:", "domain.administrators: user:", "console.operators: "])
      assert.ok(
        linesOf(rights.conditions(), "warning").some((text) => text.startsWith(`${where}OFFICE\\anna `)),
        where,
      );
  });

  it("keeps meaning the local user where there is no domain", () => {
    const rights = rightsIn({});
    assert.deepEqual(
      [rights.rightOf("user:anna", "sales"), rights.consoleOperators],
      ["write", ["OFFICE\\anna"]],
    );
  });
});
