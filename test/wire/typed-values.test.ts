import assert from "node:assert/strict";
import { HoldfastError } from "../../src/wire/errors.js";
import { exportsOf, exportText } from "../../src/wire/export-entries.js";
import { duration, size } from "../../src/wire/format.js";
import { parseNetwork } from "../../src/wire/networks.js";
import {
  booleanOf,
  bytesOf,
  entriesOf,
  listOf,
  listText,
  millisecondsOf,
  networksOf,
} from "../../src/wire/typed-values.js";
import { seedOr } from "../soak.js";

const LAN = "192.0.2.0/24";

describe("typed values", () => {
  it("switches", () => {
    assert.deepEqual(["yes", "On", " TRUE", "no", "off", "0", "", "maybe"].map(booleanOf), [
      ...[true, true, true, false, false, false],
      ...[undefined, undefined],
    ]);
  });

  it("sizes, also as they are printed", () => {
    assert.deepEqual(["500G", "500 GiB", "500gb", "1.5k", "7", "7 B", size(3 * 2 ** 40)].map(bytesOf), [
      500 * 2 ** 30,
      500 * 2 ** 30,
      500e9,
      1536,
      7,
      7,
      3 * 2 ** 40,
    ]);
    for (const text of ["", "G", "1.5", "1,5G", "-1G", "5X", "1e3"])
      assert.equal(bytesOf(text), undefined, text);
  });

  it("durations, also as they are printed", () => {
    for (const ms of [250, 2_500, 90_000, 5_400_000]) assert.equal(millisecondsOf(duration(ms)), ms);
    assert.deepEqual(["2s", "1m30s", "2 days"].map(millisecondsOf), [2_000, 90_000, 172_800_000]);
    for (const text of ["", "2", "s", "2s 5", "2M", "-2s", "2 weeks"])
      assert.equal(millisecondsOf(text), undefined, text);
  });

  it("networks as exports(5) has them", () => {
    assert.deepEqual(networksOf("192.0.2.0/255.255.255.0, 10.1.*  [fd00::]/8 *", "--networks"), [
      LAN,
      "10.1.0.0/16",
      "fd00::/8",
      "0.0.0.0/0",
      "::/0",
    ]);
    for (const text of ["10.0.0.0/255.0.255.0", "10.0.0.0/0.0.0.255", "::/255.0.0.0", "300.*", "10.*.1"])
      assert.throws(() => networksOf(text, "--networks"), {
        message: `--networks: "${text}" is not a network`,
      });
    assert.throws(
      () => networksOf("*.example.org", "Networks"),
      (error: HoldfastError) => /give the host's address$/.test(error.extras.next ?? ""),
    );
  });

  it("lists read back as they are printed", () => {
    for (const list of [
      undefined,
      [],
      ["user:anna", "group:Sales Team"],
      ["user:anna b", "backup job", "anonymous"],
    ])
      assert.deepEqual(listOf(listText(list), entriesOf), list);
  });

  it("exports", () => {
    const both = [
      { from: LAN, as: "user:k8s", readOnly: true },
      { from: "::1", as: "user:Smith, Anna" },
    ];
    for (const text of [
      both.map(exportText).join(" "),
      `${LAN} (ro) = k8s , ::1(rw) = Smith, Anna,`,
      "192.0.2.0/255.255.255.0(ro)=user:k8s,::1=user:Smith, Anna",
    ])
      assert.deepEqual(exportsOf(text, "--nfs"), both);
    assert.deepEqual(exportsOf("*=anonymous", "--nfs").map(exportText), [
      "0.0.0.0/0=anonymous",
      "::/0=anonymous",
    ]);
    for (const text of [
      `${LAN}(ro,rw)=a`,
      `${LAN}(ro,all_squash)=a`,
      `${LAN}=group:a`,
      "nas=a",
      `${LAN}=a ::1=`,
    ])
      assert.throws(() => exportsOf(text, "--nfs"), { message: /^--nfs/ }, text);
  });

  it("exports as exports(5) spells them", () => {
    const typed =
      "::1=anna ::2(sync,no_subtree_check) 10.0.0.0/255.0.0.0 (rw, all_squash, anonuid = 7),::3 ::4(secure)=ben *(rw,no_root_squash,insecure,fsid=3)";
    assert.deepEqual(exportsOf(typed, "--nfs").map(exportText), [
      "::1=user:anna",
      "::2(ro)",
      "10.0.0.0/8(rw,all_squash,anonuid=7)",
      "::3(rw)",
      "::4(secure)=user:ben",
      "0.0.0.0/0(rw,no_root_squash,insecure)",
      "::/0(rw,no_root_squash,insecure)",
    ]);
    for (const option of ["sec=krb5", "crossmnt", "fsid=0", "xprtsec=tls", "no_rootsquash"])
      assert.throws(() => exportsOf(`*(rw,${option})`, "--nfs"), new RegExp(`cannot have ${option}: `));
  });

  it("any text is rejected with a next step, or gives exports that read back", () => {
    const parts = [
      LAN,
      "::1",
      "*",
      "=",
      "=",
      "=anna",
      "(ro)",
      "(rw,all_squash,anongid=0)",
      "(",
      ")",
      ",",
      " ",
      "user:",
      "b",
      "/255.0.0.0",
      "\n",
    ];
    let seed = seedOr(64);
    const below = (n: number) => (seed = (seed * 48_271) % 2_147_483_647) % n;
    let taken = 0;
    for (let round = 0; round < 5_000; round++) {
      const text = [
        parts[below(3)],
        ...Array.from({ length: below(6) }, () => parts[below(parts.length)]),
      ].join("");
      let exports: ReturnType<typeof exportsOf>;
      try {
        exports = exportsOf(text, "--nfs");
      } catch (error) {
        assert.ok(error instanceof HoldfastError && error.extras.next, text);
        continue;
      }
      taken++;
      assert.ok(
        exports.every(({ from }) => parseNetwork(from)),
        text,
      );
      assert.deepEqual(exportsOf(exports.map(exportText).join(" "), "--nfs"), exports, text);
    }
    assert.ok(taken > 100, `${taken} were taken`);
  });
});
