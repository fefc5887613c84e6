import assert from "node:assert/strict";
import { GOOD_FOR_MS, holderOf, passFor, type Purpose } from "../../src/node/console-pass.js";
import { byPassword } from "../../src/auth/users/logins.js";
import { hashPassword } from "../../src/auth/users/passwords.js";
import { parseUsers, withAccount } from "../../src/auth/users/users-file.js";

describe("a pass of the console", () => {
  const account = async (name: string, password: string) =>
    withAccount("", { name, ntHash: null, password: await hashPassword(password, Buffer.alloc(16, name)) });
  const holder = (pass: string, text: string, nowMs = 0, purpose: Purpose = "page") => {
    const users = parseUsers(text);
    const find = (name: string) => users.get(name.toLowerCase()) ?? null;
    return holderOf(pass, purpose, { find }, nowMs)?.user.name ?? null;
  };
  const passOf = (text: string, purpose: Purpose = "page") => {
    const [user] = parseUsers(text).values();
    assert.ok(user?.password);
    return passFor(byPassword(user, user.password), purpose, GOOD_FOR_MS);
  };

  it("is good for its person, wherever the users are the same, for some minutes", async () => {
    const text = await account("Änne", "a word");
    const pass = passOf(text);
    assert.equal(holder(pass, text, GOOD_FOR_MS - 1), "Änne");
    assert.equal(holder(pass, text, GOOD_FOR_MS), null);
    assert.equal(holder(pass, await account("Änne", "another")), null);
    assert.equal(holder(pass, await account("ben", "a word")), null);
  });

  it("is good for its purpose alone", async () => {
    const text = await account("anna", "a word");
    const purposes: Purpose[] = ["page", "session", "file demo:/a", "file demo:/b"];
    for (const given of purposes)
      assert.deepEqual(
        purposes.filter((shown) => holder(passOf(text, given), text, 0, shown) !== null),
        [given],
      );
  });

  it("is not taken from a user without a password", () => {
    const until = Buffer.from(String(GOOD_FOR_MS)).toString("base64url");
    for (const seal of ["", "AAAA"])
      assert.equal(
        holder(`${Buffer.from("anna").toString("base64url")}.${until}.${seal}`, `anna:${"0".repeat(32)}:*\n`),
        null,
      );
  });
});
