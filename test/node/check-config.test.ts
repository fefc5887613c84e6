import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Authority } from "../../src/cli/certs/authority.js";
import { checkedConfig } from "../../src/node/check-config.js";
import { NODE_EXIT } from "../../src/runtime/exit-codes.js";

const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }];
const OPEN = "gRPC is unauthenticated: any client that reaches 127.0.0.1:7401 can administer the cluster";

describe("holdfast node --check", () => {
  let directory: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-check-"));
    writeUsers("Carla:*:*\nanna:*:*\nscanner:*:*:user:Devices\n");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  const writeUsers = (text: string) =>
    writeFileSync(join(directory, "users"), text, { mode: 0o600, encoding: "latin1" });

  function warnings(fields: object): string[] {
    const file = join(directory, "node.json");
    writeFileSync(
      file,
      JSON.stringify({ name: "n1", cluster: { id: "test", members }, data: "data", ...fields }),
    );
    return checkedConfig({ file, env: {}, settings: [] }).flatMap(
      (line) => /^warning: (.*)/.exec(line)?.[1] ?? [],
    );
  }

  it("refuses the files that a start refuses", () => {
    const rejects = (fields: object, message: RegExp) =>
      assert.throws(() => warnings(fields), { message, exitCode: NODE_EXIT.usage });
    rejects({ users: "none" }, /users file .*none cannot be read: it is not there/);
    rejects(
      { users: "users", dav: { listen: "127.0.0.1:7701", certificate: "c.pem", key: "k.pem" } },
      /certificate of dav .*c\.pem/,
    );
    for (const path of ["none", "users", "users/below"])
      rejects({ shares: [{ name: "plans", path }] }, /^share plans: there is no directory /);
    symlinkSync("loop", join(directory, "loop"));
    rejects({ shares: [{ name: "plans", path: "loop" }] }, /^share plans: .*loop cannot be reached: ELOOP/);
    writeUsers("anna\n");
    rejects({ users: "users" }, /line 1/);
  });

  it("warns of permissions that name nobody", () => {
    const users = ["user:CARLA", "user:Devices", "user:Karla", "anna", "user:scanner", "backup"];
    const console = { listen: "127.0.0.1:7801", operators: ["ANNA", "ben"] };
    assert.deepEqual(warnings({ users: "users", console, shares: [{ name: "plans", path: ".", users }] }), [
      "share plans: user:Karla is not in the users file",
      "share plans: anna does not mean the user anna: write user:anna",
      "share plans: user:scanner does not mean the user scanner: write user:Devices",
      "share plans: backup can only be the name of a certificate, and tls is not set",
      "console.operators: ben is not in the users file",
      `${OPEN} and use every file of every share. Set tls`,
    ]);
  });

  it("warns where users have passwords and gRPC has none", () => {
    const shares = [{ name: "plans", path: "." }];
    assert.deepEqual(warnings({ shares }), []);
    assert.deepEqual(warnings({ shares, users: "users" }), [
      `${OPEN} and use every file of every share. Set tls`,
    ]);
  });

  it("warns if every certificate is an operator's", () => {
    const authority = new Authority(join(directory, "certs"));
    authority.create(90);
    authority.issue("n1", ["127.0.0.1"], 90);
    const tls = { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key" };
    assert.match(
      warnings({ tls }).join(),
      /^every certificate of the CA is an operator's.*Set tls.operators$/,
    );
    assert.deepEqual(warnings({ tls: { ...tls, operators: ["admin"] } }), []);
  });

  it("warns of a store and an audit log that a start could not open, and makes neither", () => {
    const ofAudit = (file: string) => warnings({ audit: { file } }).join();
    for (const file of ["audit", "data/audit", "users"]) assert.equal(ofAudit(file), "", file);
    assert.match(ofAudit("none/audit"), /^audit.file .* cannot be opened: ENOENT/);
    assert.match(ofAudit("users/audit"), /^audit.file .* cannot be opened: ENOTDIR/);
    assert.match(ofAudit("."), /is a directory/);
    assert.deepEqual(readdirSync(directory).sort(), ["node.json", "users"]);
    writeFileSync(join(directory, "db"), "");
    assert.match(warnings({ data: "." }).join(), /^data directory .*db/);
  });

  it("warns of a users file in Latin-1, and of a data directory that cannot be made", () => {
    writeUsers("Jürgen:*:*\n");
    const [data, users] = warnings({ users: "users", data: "users/data" });
    assert.match(data ?? "", /^data directory .*users is not a directory/);
    assert.match(users ?? "", /is read as Latin-1/);
  });
});
