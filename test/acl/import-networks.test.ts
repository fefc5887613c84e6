import assert from "node:assert/strict";
import fc from "fast-check";
import { networksOf } from "../../src/cli/import/networks.js";
import { Untranslatable } from "../../src/cli/import/smb-conf.js";
import { Networks, parseNetwork } from "../../src/wire/networks.js";
import { repeats, seedOr } from "../soak.js";

const section = (allow: string, deny = "") =>
  new Map([
    ["hosts allow", allow],
    ["hosts deny", deny],
  ]);

describe("the import of hosts allow and hosts deny", () => {
  const cases: [allow: string, deny: string, networks: string | null][] = [
    ["", "", null],
    ["192.168.1. 10.0.0.0/255.0.0.0, localhost", "", "10.0.0.0/8 127.0.0.1 192.168.1.0/24 ::1"],
    ["192.0.2.* EXCEPT 192.0.2.64/26", "ALL", "192.0.2.0/26 192.0.2.128/25"],
    ["192.0.2.77/24 [2001:db8::]/32 fe80::1", "all", "192.0.2.0/24 2001:db8::/32 fe80::1"],
    // Samba denies no IPv6 address here, and lets in what neither list names.
    ["192.0.2.1", "0.0.0.0/0", "192.0.2.1 ::/0"],
    ["192.0.2.1", "128.0.0.0/1", "0.0.0.0/1 192.0.2.1 ::/0"],
    ["192.0.2.1", "192.0.2.1", null],
  ];
  for (const [allow, deny, networks] of cases)
    it(`allows ${networks ?? "all"} for "${allow}" and "${deny}"`, () => {
      const notes: string[] = [];
      assert.equal(networksOf([section(allow, deny)], notes)?.join(" ") ?? null, networks);
      assert.deepEqual(notes, []);
    });

  it("lets a share narrow [global], but not widen it", () => {
    const sections = [section("10.1.", "ALL"), section("10.1.2. 192.0.2.", "ALL")];
    assert.deepEqual(networksOf(sections, []), ["10.1.2.0/24"]);
  });

  it("lets no client in by a name, and says so", () => {
    for (const [allow, deny] of [
      ["192.0.2. .example.org", "ALL"],
      ["192.0.2.", "pc.example.org"],
      ["192.0.2.", "ALL EXCEPT @office"],
    ] as const) {
      const notes: string[] = [];
      assert.deepEqual(networksOf([section(allow, deny)], notes), ["192.0.2.0/24"]);
      assert.match(notes.join(), /(example.org|@office) .* clients lose access/);
    }
    for (const lists of [
      section("pc1"),
      section("", "pc1"),
      section("", "localhost"),
      section("10. EXCEPT pc1"),
      section("::1/128"),
      ...["::/10.10", "10.0.0.0/0.0", "10.0.0.0/8.5"].map((item) => section(item)),
    ])
      assert.throws(() => networksOf([lists], []), Untranslatable);
  });

  it("makes networks that a node takes of any text, and allows only what an item begins with", () => {
    const pieces = fc.constantFrom(
      ..."10 0 255 256 010 33 99 128 . . . / : :: f [ ] * % ffff".split(" "),
      " ",
      " EXCEPT ",
    );
    fc.assert(
      fc.property(fc.array(pieces, { maxLength: 14 }), (parts) => {
        let networks: string[] | null;
        try {
          networks = networksOf([section(`192.0.2.1 ${parts.join("")}`, "ALL")], []);
        } catch (error) {
          return assert.ok(error instanceof Untranslatable);
        }
        assert.ok(networks?.every((network) => parseNetwork(network) !== null));
        assert.ok(parts.includes("/") || !new Networks(networks ?? []).includes("198.51.100.1"));
      }),
      { seed: seedOr(1), numRuns: repeats(2_000, 200_000) },
    );
  });
});
