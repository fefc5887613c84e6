import assert from "node:assert/strict";
import { md4 } from "../../../src/auth/users/md4.js";
import { hashPassword, ntHash, tokenDigest } from "../../../src/auth/users/passwords.js";
import {
  checkName,
  parseUsers,
  plainName,
  withAccount,
  withoutToken,
  withoutUser,
  withToken,
} from "../../../src/auth/users/users-file.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import { seedOr } from "../../soak.js";

const NOTHING = { ntHash: null, password: null };

describe("MD4", () => {
  it("gives the digests of RFC 1320", () => {
    const expected = {
      "": "31d6cfe0d16ae931b73c59d7e0c089c0",
      a: "bde52cb31de33e46245e05fbdbd6fb24",
      abc: "a448017aaf21d8525fc10ae87aa6729d",
      "message digest": "d9130a8164549fe818874806e1c7014b",
      abcdefghijklmnopqrstuvwxyz: "d79e1c308aa5bbcdeea8ed63df412da9",
      ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789: "043f8582f241db351ce627e153e7f0e4",
      "12345678901234567890123456789012345678901234567890123456789012345678901234567890":
        "e33b4ddc9c38f2199c3e7b164fcc0536",
    };
    for (const [text, digest] of Object.entries(expected))
      assert.equal(md4(Buffer.from(text)).toString("hex"), digest);
  });

  it("makes of a password what NTLM knows it by", () => {
    // MS-NLMP 4.2.2.1.1
    assert.equal(ntHash("Password").toString("hex"), "a4f49c406510bdcab6824ee7c30fd852");
  });
});

describe("the users file", () => {
  it("names a person by any spelling, and gives the same principal to all protocols", () => {
    const users = parseUsers(`# people\n\nAnna:${ntHash("x").toString("hex")}:*\nbot:*:*:service:backup\n`);
    for (const spelling of ["anna", "ANNA", "OFFICE\\Anna", "anna@example.org"])
      assert.equal(users.get(plainName(spelling))?.principal, "user:anna");
    assert.equal(users.get("bot")?.principal, "service:backup");
    assert.deepEqual(users.get("anna")?.ntHash, ntHash("x"));
  });

  it("is edited line by line: comments, order, tokens and principals of others stay", async () => {
    const password = await hashPassword("secret", new Uint8Array(16));
    let text = "# ours\nbob:*:*:service:b\n# end\n";
    text = withAccount(text, { name: "anna", ntHash: ntHash("secret"), password });
    text = withToken(text, "Bob", { label: "phone", digest: tokenDigest("t") });
    text = withAccount(text, { name: "bob", ntHash: ntHash("new"), password: null });
    assert.deepEqual(text.split("\n").slice(0, 3), [
      "# ours",
      `bob:${ntHash("new").toString("hex")}:*:service:b`,
      "# end",
    ]);
    const users = parseUsers(text);
    assert.deepEqual(users.get("anna")?.password, password);
    assert.deepEqual(users.get("bob")?.tokens, [{ label: "phone", digest: tokenDigest("t") }]);
    assert.deepEqual(parseUsers(withoutToken(text, "bob", "phone")).get("bob")?.tokens, []);
    assert.deepEqual([...parseUsers(withoutUser(text, "bob")).keys()], ["anna"]);
  });

  it("is refused with the line that is wrong", () => {
    const wrong: Record<string, RegExp> = {
      anna: /line 2: it wants name/,
      "anna:xyz:*": /line 2: the NT hash/,
      "anna:*:secret": /line 2: the password hash/,
      "anna:*:$scrypt$ln=30,r=8,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA":
        /line 2: the password hash/,
      "DOMAIN\\anna:*:*": /line 2: .* cannot be a name/,
      [`anna:*:$token$phone$${"0".repeat(64)}`]: /line 2: a token of anna, who has no line/,
      "anna:*:*\nANNA:*:*": /line 3: ANNA stands there twice/,
    };
    for (const [line, expected] of Object.entries(wrong))
      assert.throws(() => parseUsers(`# first\n${line}\n`), expected);
    for (const name of ["", " anna", "a:b", "a@b", "#a", "a\nb", "x".repeat(65)])
      assert.throws(() => checkName(name), HoldfastError);
  });

  it("with bytes changed is read, or refused with a line", () => {
    const good = Buffer.from(
      withToken(withAccount("", { name: "anna", ...NOTHING }), "anna", {
        label: "l",
        digest: tokenDigest(""),
      }),
    );
    const random = new Prng([seedOr(7), 7, 7, 7]);
    for (let i = 0; i < 3_000; i++) {
      const bytes = Buffer.from(good);
      for (let change = 0; change <= random.below(4); change++)
        bytes[random.below(bytes.length)] = random.below(256);
      try {
        parseUsers(bytes.toString("utf8"));
      } catch (error) {
        assert.match((error as HoldfastError).message, /^line \d+: /);
      }
    }
  });
});

describe("the line ends of a users file", () => {
  for (const end of ["\r", "\r\n"])
    it(`may be ${JSON.stringify(end)}, also after a first line of comment`, () => {
      const text = ["# Our users", "anna:*:*", "ben:*:*", ""].join(end);
      assert.deepEqual([...parseUsers(text).keys()], ["anna", "ben"]);
      assert.equal(withoutUser(text, "anna"), "# Our users\nben:*:*\n");
      assert.throws(() => parseUsers(`${text}carl${end}`), /line 4: /);
    });
});
