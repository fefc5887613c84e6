import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { checkConfig, loadConfig } from "../../src/node/config.js";

const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };
const minimal = { name: "n1", data: "data", cluster: { id: "test", members: [member] } };

describe("a first configuration", () => {
  it("is told what is required or must be a list, with an example", () => {
    assert.throws(
      () => checkConfig({ name: "n1", data: "data" }, "/"),
      /cluster is missing: it is required, such as \{ id: /,
    );
    assert.throws(
      () => checkConfig({ ...minimal, fence: { command: "/bin/true {node}" } }, "/"),
      /must be a list, such as \[/,
    );
    assert.throws(() => loadConfig({ env: {}, settings: ["shares[0].path=photos"] }), {
      next: /^set it in the configuration file/,
    });
  });

  it("may set any long lease alone: the margin follows", () => {
    for (const leaseMs of [5_000, 60_000])
      assert.equal(
        checkConfig({ ...minimal, options: { leaseMs } }, "/").options.leaseMarginMs,
        leaseMs / 20,
      );
  });
});

describe("a configuration as people write it", () => {
  const withShare = (fields: object) => ({ ...minimal, shares: [{ name: "demo", path: "/srv", ...fields }] });
  const file = fileURLToPath(new URL("../../../deploy/n1.yaml", import.meta.url));

  it("means the same as in the schema's spelling", () => {
    const typed = withShare({
      hidden: "yes",
      sizeBytes: "500G",
      handleTimeoutMs: "2 min",
      users: "user:anna user:ben",
      writers: "all",
      networks: ["192.0.2.0/255.255.255.0"],
      nfs: ["192.0.2.1(ro) = anna", { from: "*", as: "ben", readOnly: "no" }],
    });
    const exact = withShare({
      hidden: true,
      sizeBytes: 500 * 2 ** 30,
      handleTimeoutMs: 120_000,
      users: ["user:anna", "user:ben"],
      networks: ["192.0.2.0/24"],
      nfs: [
        { from: "192.0.2.1", as: "user:anna", readOnly: true },
        { from: "0.0.0.0/0", as: "user:ben", readOnly: false },
        { from: "::/0", as: "user:ben", readOnly: false },
      ],
    });
    assert.deepEqual(checkConfig({ ...typed, options: null }, "/"), checkConfig(exact, "/"));
  });

  it("opens no share whose list has lost its lines", () => {
    assert.throws(
      () => checkConfig(withShare({ users: null }), "/"),
      /demo: users is empty: it must be a list/,
    );
  });

  it("may come from flags and the environment, whose errors name them", () => {
    const env = { HOLDFAST_NODE_OPTIONS_DISKLOWBYTES: "1G", HOLDFAST_NODE_DEFERCOMMITS: "no" };
    const proxies = ["dav.listen=127.0.0.1:1", "dav.trustedProxies=::1", "dav.trustedProxies=::2"];
    const { options, deferCommits, dav } = loadConfig({
      file,
      env,
      settings: ["options.leaseMs = 2s", ...proxies],
    });
    assert.deepEqual(
      [options.leaseMs, options.diskLowBytes, deferCommits, dav?.trustedProxies],
      [2_000, 2 ** 30, false, ["::1", "::2"]],
    );
    const load =
      (env: Record<string, string>, ...settings: string[]) =>
      () =>
        loadConfig({ file, env, settings });
    assert.throws(load({}, "options.leaseMs=soon"), /--set options.leaseMs is "soon": it must be a duration/);
    assert.throws(load({}, "options.leaseMs=2h"), /--set options.leaseMs is 7200000: at most 60000 ms/);
    assert.throws(
      load({ HOLDFAST_NODE_INSECURE: "perhaps" }),
      /variable HOLDFAST_NODE_INSECURE is "perhaps"/,
    );
    assert.equal(load({}, "logLevel=warn", "logLevel=debug")().logLevel, "debug");
    assert.throws(load({}, "leaseMs=2s"), { next: /^write options.leaseMs,/ });
    assert.throws(load({ HOLDFAST_NODE_LOG_LEVEL: "debug" }), { next: /^write HOLDFAST_NODE_LOGLEVEL,/ });
  });

  it("is told the key that was meant", () => {
    for (const [raw, meant] of [
      [withShare({ readOnly: true }), "writers: []"],
      [withShare({ "valid users": [] }), "users"],
      [withShare({ hiden: true }), "hidden"],
      [withShare({ size: 1 }), "sizeBytes"],
      [withShare({ nfs: [{ network: "::1", as: "anna" }] }), "from"],
      [withShare({ nfs: [{ from: "::1", as: "anna", readonly: true }] }), "readOnly"],
      [{ ...minimal, leaseMs: 2_000 }, "options.leaseMs"],
      [{ ...minimal, log_level: "debug" }, "logLevel"],
      [{ ...minimal, "smb.listen": "::1" }, "smb: { listen: ... }"],
    ] as const)
      assert.throws(
        () => checkConfig(raw, "/"),
        (error: Error) => error.message.includes(`(did you mean ${meant}?)`),
        meant,
      );
    assert.throws(() => checkConfig({ ...minimal, colour: 1 }, "/"), /there is no field colour$/);
  });
});
