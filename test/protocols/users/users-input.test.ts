import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { editUsersFile } from "../../../src/cli/commands/users-edit.js";
import { ntHash } from "../../../src/auth/users/passwords.js";
import { readUsersFile } from "../../../src/auth/users/read-file.js";
import { LINES_MAX, LINES_PER_ADDRESS, RejectionLog } from "../../../src/auth/users/rejection-log.js";
import { parseUsers, withoutUser } from "../../../src/auth/users/users-file.js";
import { memoryLog } from "../../../src/testing/memory-runtime.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import { seedOr } from "../../soak.js";

const bin = fileURLToPath(new URL("../../../../bin/holdfast.js", import.meta.url));
const NT = ntHash("right").toString("hex").toUpperCase();
const NONE = "X".repeat(32);
const smbpasswd = (name: string, flags: string, nt = NT) =>
  `${name}:1001:${NONE}:${nt}:[${flags.padEnd(11)}]:LCT-5F5E1000:\n`;

describe("users files as operators bring them", () => {
  let directory: string;
  let file: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-users-"));
    file = join(directory, "users");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("may have lines of smbpasswd, whose disabled accounts stay disabled", () => {
    const closed = [
      smbpasswd("b", "DU"),
      smbpasswd("c", "UL"),
      smbpasswd("pc$", "W"),
      smbpasswd("d", "NU", "NO PASSWORD".padEnd(32, "X")),
    ];
    const users = parseUsers(smbpasswd("Anna", "UX") + closed.join(""));
    assert.deepEqual(users.get("anna"), {
      name: "Anna",
      principal: "user:anna",
      ntHash: ntHash("right"),
      password: null,
      tokens: [],
    });
    assert.deepEqual(
      [...users.values()].slice(1).map((user) => user.ntHash),
      [null, null, null, null],
    );
    const random = new Prng([seedOr(2), 7, 1, 8]);
    for (let i = 0; i < 2_000; i++) {
      const line = Buffer.from(smbpasswd("anna", "U"));
      line[random.below(line.length)] = random.below(128);
      try {
        for (const user of parseUsers(line.toString()).values()) assert.equal(user.ntHash?.length ?? 16, 16);
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
      }
    }
  });

  it("may have lines in Latin-1, which an edit turns into UTF-8", async () => {
    const lines = [Buffer.from(`Jürgen:${NT}:*\n`, "latin1"), Buffer.from(`Zoë:${NT}:*\nben:*:*\n`)];
    writeFileSync(file, Buffer.concat(lines), { mode: 0o600 });
    assert.deepEqual([...((await readUsersFile(file))?.users.keys() ?? [])], ["jürgen", "zoë", "ben"]);
    editUsersFile(file, (text) => withoutUser(text, "ben"));
    assert.equal(readFileSync(file, "utf8"), `Jürgen:${NT}:*\nZoë:${NT}:*\n`);
  });

  it("keep their mode in an edit, but for what a node would refuse", () => {
    writeFileSync(file, "anna:*:*\n");
    for (const [before, after] of [
      [0o640, 0o640],
      [0o400, 0o400],
      [0o666, 0o640],
    ] as const) {
      chmodSync(file, before);
      editUsersFile(file, (text) => text);
      assert.equal(statSync(file).mode & 0o777, after);
    }
  });

  it("stay as they were when only a part of the new one can be written", () => {
    const text = Array.from({ length: 200 }, (_, i) => `user${i}:${NT}:*\n`).join("");
    writeFileSync(file, text, { mode: 0o600 });
    const command = [process.execPath, bin, "users", "remove", "user7", "--users", file];
    const { status, stderr } = spawnSync("sh", ["-c", 'ulimit -f 4 && exec "$@"', "sh", ...command], {
      encoding: "utf8",
    });
    assert.notEqual(status, 0);
    assert.match(stderr, /users file .* is unchanged: EFBIG/);
    assert.equal(readFileSync(file, "utf8"), text);
    assert.deepEqual(readdirSync(directory), ["users"]);
  });
});

describe("the log of refused logins", () => {
  it("is bounded for each address and for all, and counts what it leaves out", () => {
    let nowMs = 0;
    const log = memoryLog();
    const rejections = new RejectionLog({ log, clock: { monotonicMs: () => nowMs, wallMs: () => nowMs } });
    const rejection = { protocol: "webdav", user: "anna", reason: "wrong password" };
    for (let i = 0; i <= LINES_PER_ADDRESS; i++) rejections.note({ ...rejection, address: "192.0.2.1" });
    assert.equal(log.lines.length, LINES_PER_ADDRESS);
    for (let i = 0; i < LINES_MAX; i++) rejections.note({ ...rejection, address: `2001:db8::${i}` });
    assert.equal(log.lines.length, LINES_MAX);
    nowMs = 60_000;
    rejections.note({ ...rejection, address: "::ffff:192.0.2.1" });
    assert.deepEqual(log.lines.at(-1)?.fields, {
      ...rejection,
      address: "192.0.2.1",
      omitted: LINES_PER_ADDRESS,
    });
  });
});
