import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { demoPassword } from "../../../src/cli/demo-user.js";
import { AuthenticationError } from "../../../src/auth/mechanism.js";
import { GuessGuard } from "../../../src/auth/users/guess-guard.js";
import { ntHash, tokenDigest } from "../../../src/auth/users/passwords.js";
import { readUsersFile } from "../../../src/auth/users/read-file.js";
import { Users } from "../../../src/auth/users/users.js";
import { parseUsers, withToken } from "../../../src/auth/users/users-file.js";
import { limits } from "../../../src/wire/limits.js";
import { TestTime } from "../../filenode/world.js";
import { until } from "../../until.js";

const bin = fileURLToPath(new URL("../../../../bin/holdfast.js", import.meta.url));

describe("people with passwords", () => {
  let directory: string;
  let file: string;
  const time = new TestTime();
  const holdfast = (input: string, ...args: string[]) =>
    execFileSync(process.execPath, [bin, "users", ...args, "--users", file], {
      input,
      encoding: "utf8",
      stdio: "pipe",
    });

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-users-"));
    file = join(directory, "users");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("get them by a command, and log in by password or token until they are withdrawn", async () => {
    holdfast("right\n", "passwd", "Anna");
    assert.equal(statSync(file).mode & 0o777, 0o600);
    const token = holdfast("", "token", "anna", "phone").trim();
    const users = await Users.open(file, time.runtime(1));
    try {
      assert.equal((await users.login("OFFICE\\anna", "right"))?.principal, "user:anna");
      assert.equal((await users.login("anna", token))?.principal, "user:anna");
      assert.equal(users.byToken(token)?.name, "Anna");
      assert.deepEqual(users.find("anna@example.org")?.ntHash, ntHash("right"));
      for (const [name, wrong] of [
        ["anna", "wrong"],
        ["bob", "right"],
        ["anna", tokenDigest(token)],
      ] as const)
        assert.equal(await users.login(name, wrong), null);
      const { digest } = users;
      holdfast("", "passwd", "anna", "--disable");
      await until("the change is seen", 5_000, () => {
        time.advance(2_000);
        return users.digest !== digest;
      });
      assert.equal(await users.login("anna", "right"), null);
      assert.equal(users.byToken(token), null);
    } finally {
      users.close();
    }
  });

  it("stay as they were while the file cannot be used, which is told", async () => {
    writeFileSync(file, "anna:*:*\n", { mode: 0o600 });
    const users = await Users.open(file, time.runtime(1));
    const look = (done: () => boolean) =>
      until("the file was looked at", 5_000, () => {
        time.advance(2_000);
        return done();
      });
    try {
      writeFileSync(file, "anna:*:*\nbob\n");
      await look(() => users.problem !== "");
      assert.match(users.problem, /users, line 2: it wants/);
      assert.notEqual(users.find("anna"), null);
      writeFileSync(file, "bob:*:*\n");
      await look(() => users.problem === "");
      assert.equal(users.find("anna"), null);
    } finally {
      users.close();
    }
  });

  it("are refused from a file that others can read, that is missing, or too large", async () => {
    await assert.rejects(readUsersFile(file), /is not there/);
    writeFileSync(file, "anna:*:*\n", { mode: 0o600 });
    chmodSync(file, 0o644);
    await assert.rejects(readUsersFile(file), /open to others \(mode 644\)/);
    chmodSync(file, 0o640);
    assert.equal((await readUsersFile(file))?.users.size, 1);
    writeFileSync(file, "#".repeat(limits.usersFileBytesMax));
    assert.equal((await readUsersFile(file))?.users.size, 0);
    writeFileSync(file, "#".repeat(limits.usersFileBytesMax + 1));
    await assert.rejects(readUsersFile(file), /more than/);
  });

  it("have one among them from the start on a cluster of this host", async () => {
    const password = await demoPassword(directory);
    assert.ok(password !== null && password.length >= 12);
    assert.equal(await demoPassword(directory), password);
    assert.equal(statSync(join(directory, "demo-password")).mode & 0o777, 0o600);
    assert.deepEqual(parseUsers(readFileSync(file, "utf8")).get("demo")?.ntHash, ntHash(password));
    writeFileSync(file, withToken("demo:*:*\n", "demo", { label: "x", digest: tokenDigest("") }));
    assert.equal(await demoPassword(directory), null);
  });
});

describe("guessing passwords", () => {
  const wrong = () => Promise.reject(new AuthenticationError("rejected", "wrong password"));
  const tick = () => new Promise((resolve) => setImmediate(resolve));

  it("waits a second for each answer after five wrong ones of an address, others do not", async () => {
    const time = new TestTime();
    const guard = new GuessGuard(time.runtime(1));
    for (let i = 0; i < 5; i++) await assert.rejects(guard.attempt("10.0.0.1", wrong));
    const judged: string[] = [];
    const login = (address: string) =>
      guard.attempt(address, () => {
        judged.push(address);
        return "right";
      });
    const responses = [login("::ffff:10.0.0.1"), login("10.0.0.1"), login("10.0.0.2")];
    await tick();
    assert.deepEqual(judged, ["10.0.0.2"]);
    time.advance(1_000);
    await tick();
    assert.equal(judged.length, 2);
    time.advance(1_000);
    assert.deepEqual(await Promise.all(responses), ["right", "right", "right"]);
    time.advance(60_000);
    assert.equal(await login("10.0.0.1"), "right");
  });

  it("takes one network of IPv6 for one address, and lets no crowd wait", async () => {
    const time = new TestTime();
    const guard = new GuessGuard(time.runtime(1));
    for (let i = 0; i < 5; i++) await assert.rejects(guard.attempt(`2001:db8::${i}`, wrong));
    const waiting = Array.from({ length: 64 }, () => guard.attempt("2001:db8:0:0:9::1", () => "right"));
    await assert.rejects(
      guard.attempt("2001:db8::7", () => "right"),
      /too many logins/,
    );
    for (let i = 0; i < 64; i++) {
      await tick();
      time.advance(1_000);
    }
    assert.equal((await Promise.all(waiting)).length, 64);
  });
});
