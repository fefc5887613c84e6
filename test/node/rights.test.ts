import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkConfig, loadConfig } from "../../src/node/config.js";
import { Rights } from "../../src/node/rights.js";
import type { Scheduler } from "../../src/runtime/api.js";
import { nullLog } from "../../src/runtime/null.js";
import { until } from "../until.js";
import { linesOf } from "../conditions.js";

const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };
const minimal = { name: "n1", data: "data", cluster: { id: "test", members: [member] } };
const tls = { cert: "cert", key: "key", ca: "ca" };
const withRights = (users: string[], operators: string[]) => ({
  ...minimal,
  shares: [{ name: "plans", path: ".", users }],
  tls: { ...tls, operators },
  console: { listen: "127.0.0.1:7801", operators },
});

describe("the rights in the configuration file", () => {
  let directory: string;
  let rights: Rights;
  let changes: number;
  let due: (() => void) | null;
  const scheduler: Scheduler = { after: (_ms, run) => ((due = run), { cancel() {} }), soon: (run) => run() };
  const write = (config: object | string) =>
    writeFileSync(join(directory, "node.yaml"), typeof config === "string" ? config : JSON.stringify(config));
  const inForce = () => [rights.rightOf("user:anna", "plans"), rights.operators, rights.consoleOperators];
  const BEFORE = ["write", ["alice"], ["alice"]];

  async function look(times = 1): Promise<void> {
    for (let i = 0; i < times; i++) {
      const run = due;
      due = null;
      run?.();
      await until("the look has ended", 30_000, () => due !== null);
    }
  }

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-rights-"));
    write(withRights(["user:anna"], ["alice"]));
    const sources = { file: join(directory, "node.yaml"), env: {}, settings: [] };
    rights = new Rights(loadConfig(sources), nullLog, sources);
    changes = 0;
    rights.onChange(() => changes++);
    rights.watch(scheduler);
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("are taken when the file has come to rest, or at once when asked", async () => {
    write({ ...minimal, shares: [{ name: "plans", path: "." }], tls });
    await look();
    assert.deepEqual(inForce(), BEFORE);
    write(withRights(["user:ben"], ["bob"]));
    await look(2);
    assert.deepEqual([inForce(), changes], [["none", ["bob"], ["bob"]], 1]);
    write(withRights(["user:Anna"], ["alice"]));
    await rights.reload();
    assert.deepEqual([inForce(), changes], [BEFORE, 2]);
  });

  it("do not count for a share that the cluster stores, which the log says", async () => {
    const lines: string[] = [];
    const note = (_fields: object, text: string) => void lines.push(text);
    const sources = { file: join(directory, "node.yaml"), env: {}, settings: [] };
    rights = new Rights(loadConfig(sources), { ...nullLog, info: note, warn: note }, sources);
    const shares = [{ name: "plans", definition: JSON.stringify({ users: ["user:anna"] }) }];
    rights.followShares({ state: { cluster: () => ({ shares }) }, onEvents() {}, onResync() {} } as never);
    write(withRights(["user:ben"], ["alice"]));
    await rights.reload();
    assert.deepEqual(inForce(), BEFORE);
    assert.match(lines.join("\n"), /^share plans: the configuration file has no effect on users, .*$/m);
  });

  it("come with a warning of a domain on a share with modes, unless hostIds is set", () => {
    const warnings = (hostIds: boolean) => {
      const shares = [{ name: "home", path: ".", modes: true }];
      write({ ...minimal, shares, domain: { name: "OFFICE", winbind: true }, hostIds });
      const config = loadConfig({ file: join(directory, "node.yaml"), env: {}, settings: [] });
      return linesOf(new Rights(config, nullLog).conditions()).join();
    };
    assert.match(warnings(false), /^share home has modes, and without hostIds all users of OFFICE/);
    assert.equal(warnings(true), "");
  });

  it("come with a warning of each other change, until the file has it no more", async () => {
    const base = withRights(["user:anna"], ["alice"]);
    const [plans] = base.shares;
    const warningsAfter = async (config: object) => {
      write(config);
      await rights.reload();
      return linesOf(rights.conditions(), "warning").filter((warning) => /restarts|no effect/.test(warning));
    };
    const shares = [
      { ...plans, acls: true, hidden: true, leases: "all", streams: false },
      { name: "new", path: "/new" },
    ];
    assert.deepEqual(
      await warningsAfter({ ...base, shares, logLevel: "debug", smb: { listen: "127.0.0.1:445" } }),
      [
        "share plans: the change of acls takes effect when the node restarts",
        "share new: it is new in the configuration file, and is served once the node restarts",
        "the change of smb, logLevel takes effect when the node restarts",
      ],
    );
    assert.deepEqual(await warningsAfter({ ...base, shares: [] }), [
      "share plans: it has left the configuration file, and is served until the node restarts",
    ]);
    assert.deepEqual(await warningsAfter(withRights(["user:ben"], ["bob"])), []);
  });

  it("stay while the file is broken or gone, which is told", async () => {
    for (const damage of [
      () => write("shares: ["),
      () => write("a: *b"),
      () => rmSync(join(directory, "node.yaml")),
    ]) {
      damage();
      await look(2);
      assert.match(
        linesOf(rights.conditions(), "error").join(),
        /; the previous permissions remain in effect$/,
      );
      assert.deepEqual(inForce(), BEFORE);
      write(withRights(["user:anna"], ["alice"]));
      await look(2);
      assert.deepEqual([linesOf(rights.conditions(), "error").join(), changes], ["", 0]);
    }
  });

  it("stay for what has left the file and is served until the next start", async () => {
    write(minimal);
    await rights.reload();
    assert.deepEqual([inForce(), rights.rightOf("user:ben", "plans")], [BEFORE, "none"]);
  });
});

describe("smb, dav and console without a users file", () => {
  it("want a cluster that can keep users: with TLS, or on loopback", () => {
    const far = {
      id: "test",
      members: [member, { ...member, name: "n2", raftId: 2, grpc: "192.0.2.2:7401" }],
    };
    const listen = "127.0.0.1:7701";
    for (const listener of [
      { smb: { listen } },
      { dav: { listen } },
      { console: { listen, operators: ["anna"] } },
    ]) {
      const check = (more: object) => checkConfig({ ...minimal, ...listener, ...more }, "/");
      for (const more of [{}, { cluster: far, tls }, { cluster: far, users: "users" }]) check(more);
      for (const more of [{ cluster: far }, { insecure: true, listen: { grpc: "0.0.0.0:7401" } }])
        assert.throws(() => check(more), /is set without users or tls/);
    }
  });
});
