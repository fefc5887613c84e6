import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Users } from "../../src/auth/users/users.js";
import { changeGroup, setSid } from "../../src/cli/commands/users.js";
import type { CliContext } from "../../src/cli/context.js";
import { checkConfig } from "../../src/node/config.js";
import { Rights } from "../../src/node/rights.js";
import { nullLog } from "../../src/runtime/null.js";
import { TestTime } from "../filenode/world.js";

const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }];
const configOf = (share: object) =>
  checkConfig(
    {
      name: "n1",
      data: "data",
      cluster: { id: "test", members },
      shares: [{ name: "plans", path: ".", ...share }],
    },
    "/",
  );

describe("groups in a share's lists", () => {
  let directory: string;
  beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "holdfast-groups-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("follow the commands that edit a users file, and each change is announced", async () => {
    const file = join(directory, "users");
    writeFileSync(file, "anna:*:*\n", { mode: 0o600 });
    const users = await Users.open(file, new TestTime().runtime(1));
    const rights = new Rights(
      configOf({ users: ["group:staff"], writers: ["group:sales", "sid:S-1-5-21-1-2-3-4"] }),
      nullLog,
    );
    rights.follow(users);
    const seen = [rights.rightOf("user:anna", "plans")];
    rights.onChange(() => seen.push(rights.rightOf("user:anna", "plans")));
    const context = {} as CliContext;
    for (const command of [
      () => changeGroup(context, "anna", "Staff", { users: file }),
      () => changeGroup(context, "anna", "sales", { users: file }),
      () => changeGroup(context, "anna", "sales", { users: file, remove: true }),
      () => setSid(context, "anna", "S-1-5-21-1-2-3-4", file),
      () => setSid(context, "anna", "derived", file),
      () => changeGroup(context, "anna", "staff", { users: file, remove: true }),
    ]) {
      await command();
      await users.reload();
    }
    assert.deepEqual(seen, ["none", "read", "write", "read", "write", "read", "none"]);
  });

  it("are rejected where they could match no user", () => {
    assert.throws(() => configOf({ users: ["group:OFFICE\\staff"] }), /holdfast domain sid NAME/);
    assert.throws(() => configOf({ users: ["sid:anna"] }), /a SID such as/);
  });
});
