import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { checkedConfig } from "../../src/node/check-config.js";
import { checkConfig, loadConfig } from "../../src/node/config.js";
import { NODE_EXIT, NodeExitError } from "../../src/runtime/exit-codes.js";
import { optionsSchema } from "../../src/node/options.js";
import { localIdentity } from "../../src/auth/identity.js";
import { rightsOf } from "../../src/node/shares/share-settings.js";

const members = [
  { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" },
  { name: "n2", raftId: 2, grpc: "127.0.0.1:7402", http: "127.0.0.1:7502" },
];
const minimal = { name: "n1", cluster: { id: "test", members }, data: "d/n1" };

function rejection(raw: unknown): NodeExitError {
  try {
    checkConfig(raw, "/base");
  } catch (error) {
    assert.ok(error instanceof NodeExitError, String(error));
    assert.equal(error.exitCode, NODE_EXIT.usage);
    assert.ok(!error.line.includes("\n"), error.line);
    assert.match(error.line, /^holdfast: .+\. Next: .+/);
    return error;
  }
  return assert.fail("was not refused");
}

describe("node configuration", () => {
  it("fills in addresses from the members and makes paths absolute", () => {
    const config = checkConfig({ ...minimal, shares: [{ name: "demo", path: "share" }] }, "/base");
    assert.equal(config.listen.grpc, "127.0.0.1:7401");
    assert.equal(config.advertise.http, "127.0.0.1:7501");
    assert.equal(config.data, "/base/d/n1");
    assert.equal(config.shares[0]?.path, "/base/share");
    assert.equal(config.member.raftId, 1);
    assert.equal(config.options.leaseMs, 1000);
  });

  it("names the field and the value of what is wrong", () => {
    assert.match(rejection({ ...minimal, name: "n 1" }).message, /name is "n 1"/);
    assert.match(rejection({ ...minimal, datta: 1 }).message, /no field datta/);
    assert.match(rejection({ ...minimal, data: undefined }).message, /data is missing/);
    assert.match(rejection({ ...minimal, options: { leaseMs: 1.5 } }).message, /options\.leaseMs is 1\.5/);
    assert.match(
      rejection({ ...minimal, options: { leazeMs: 1 } }).message,
      /options: there is no field leazeMs/,
    );
    assert.match(rejection({ ...minimal, name: "n9" }).message, /not in cluster\.members \(n1, n2\)/);
    assert.match(rejection({ ...minimal, roles: ["file-node"] }).message, /roles has no coordinator/);
    assert.match(rejection(null).message, /configuration/);
  });

  it("refuses writers of a share who may not use it", () => {
    const demo = { name: "demo", path: "share", users: ["user:a"], writers: ["user:b"] };
    assert.throws(
      () => checkConfig({ ...minimal, shares: [demo] }, "/base"),
      /demo: user:b is among its writers, but not among its users/,
    );
  });

  it("refuses members that share a name, a number or an address", () => {
    const [first, second] = members;
    for (const field of ["name", "raftId", "grpc"] as const) {
      const twice = [first, { ...second, [field]: first?.[field] }];
      assert.match(
        rejection({ ...minimal, cluster: { id: "t", members: twice } }).message,
        new RegExp(`${field} .+ twice`),
      );
    }
  });

  it("listens beyond loopback only with TLS or insecure: true", () => {
    const open = { ...minimal, listen: { grpc: "0.0.0.0:7401" } };
    assert.match(rejection(open).message, /listen\.grpc is 0\.0\.0\.0:7401, beyond loopback, without tls/);
    assert.equal(checkConfig({ ...open, insecure: true }, "/").listen.grpc, "0.0.0.0:7401");
    const tls = { cert: "a", key: "b", ca: "/c" };
    assert.deepEqual(checkConfig({ ...open, tls }, "/base").tls, {
      cert: "/base/a",
      key: "/base/b",
      ca: "/c",
    });
    const operators = ["ops", "x".repeat(64)];
    assert.deepEqual(checkConfig({ ...open, tls: { ...tls, operators } }, "/base").tls?.operators, operators);
    // Nobody at all would be allowed to, or a name that no certificate has.
    for (const wrong of [[], ["x".repeat(65)], [""], "ops", Array.from({ length: 257 }, (_, i) => `op${i}`)])
      assert.match(rejection({ ...open, tls: { ...tls, operators: wrong } }).message, /tls\.operators/);
    for (const loopback of ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "localhost:1"]) {
      assert.equal(checkConfig({ ...minimal, listen: { grpc: loopback } }, "/").listen.grpc, loopback);
    }
  });

  it("refuses settings without margin, at the edge", () => {
    const edges: [Record<string, number>, Record<string, number>, RegExp][] = [
      [{ electionTicks: 9 }, { electionTicks: 8 }, /electionTicks.*three times heartbeatTicks/],
      [{ leaseMs: 700 }, { leaseMs: 699 }, /leaseMs.*three times leaseHeartbeatMs/],
      [
        { leaseMs: 2000, leaseMarginMs: 100 },
        { leaseMs: 2001, leaseMarginMs: 100 },
        /leaseMarginMs.*twentieth/,
      ],
      [{ inflightBytesMax: 1048576 }, { inflightBytesMax: 1048575 }, /inflightBytesMax.*appendBytesMax/],
      [{ proposalTimeoutMs: 1200 }, { proposalTimeoutMs: 1199 }, /proposalTimeoutMs.*two full election/],
    ];
    for (const [good, bad, message] of edges) {
      checkConfig({ ...minimal, options: good }, "/");
      assert.match(rejection({ ...minimal, options: bad }).message, message);
    }
  });

  it("lets the margin follow the lease unless it is set", () => {
    const margin = (options: object) => checkConfig({ ...minimal, options }, "/").options.leaseMarginMs;
    assert.deepEqual(
      [700, 2000, 2001, 3000, 60_000].map((leaseMs) => margin({ leaseMs })),
      [100, 100, 101, 150, 3000],
    );
    assert.equal(margin({ leaseMs: 3000, leaseMarginMs: 400 }), 400);
  });

  it("refuses two shares that clients cannot tell apart", () => {
    const shares = (...names: string[]) => ({
      ...minimal,
      shares: names.map((name) => ({ name, path: name })),
    });
    assert.match(rejection(shares("plans", "plans")).message, /plans appears twice/);
    assert.equal(checkConfig(shares("plans", "Plans"), "/").shares.length, 2);
  });

  it("compares names in permissions as a login does", () => {
    const demo = {
      name: "demo",
      path: "share",
      users: ["user:Carla", "user:Ju\u0308rgen", "Backup"],
      writers: ["user:CARLA"],
    };
    const right = rightsOf(checkConfig({ ...minimal, shares: [demo] }, "/").shares);
    const rights = ["user:carla", "user:jürgen", "Backup", "backup"].map((principal) =>
      right?.(localIdentity("", principal), "demo"),
    );
    assert.deepEqual(rights, ["write", "read", "read", "none"]);
  });

  it("takes the settings for proxies and browsers, and names what is none", () => {
    const withDav = (dav: object) => ({
      ...minimal,
      users: "users",
      dav: { listen: "127.0.0.1:7701", ...dav },
    });
    const good = {
      pathPrefix: "/a/files/",
      trustedProxies: ["10.0.0.0/32", "::1", "fd00::/128"],
      corsOrigins: ["https://a.example:8443"],
    };
    assert.deepEqual(checkConfig(withDav(good), "/").dav, withDav(good).dav);
    for (const pathPrefix of ["files", "//files", "/a/../b", "/a?b"])
      assert.match(rejection(withDav({ pathPrefix })).message, /dav\.pathPrefix .* a path such as/);
    for (const proxy of ["proxy.example", "10.0.0.0/33", "::/129", "10.0.0.1:80", "10.0.0.0/"])
      assert.match(
        rejection(withDav({ trustedProxies: [proxy] })).message,
        /dav\.trustedProxies has .* an IP address/,
      );
    for (const origin of ["*", "null", "a.example", "https://a.example/"])
      assert.match(
        rejection(withDav({ corsOrigins: [origin] })).message,
        /dav\.corsOrigins has .* an origin/,
      );
    const file = fileURLToPath(new URL("../../../deploy/n1.yaml", import.meta.url));
    const env = { HOLDFAST_NODE_DAV_TRUSTEDPROXIES: "10.0.0.1, ::1" };
    const { dav } = loadConfig({ file, env, settings: ["users=users", "dav.listen=127.0.0.1:7701"] });
    assert.deepEqual(dav?.trustedProxies, ["10.0.0.1", "::1"]);
  });

  it("holds each option's bounds at their edges", () => {
    for (const [name, schema] of Object.entries(optionsSchema.shape)) {
      const inner = schema.unwrap();
      const min = inner.minValue ?? Number.NaN;
      const max = inner.maxValue ?? Number.NaN;
      assert.ok(inner.safeParse(min).success && inner.safeParse(max).success, name);
      assert.ok(!inner.safeParse(min - 1).success && !inner.safeParse(max + 1).success, name);
      assert.ok(schema.safeParse(undefined).success, `${name} has a default`);
    }
  });

  it("takes file, then environment, then flags", () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-config-"));
    try {
      const file = join(directory, "node.yaml");
      writeFileSync(file, JSON.stringify({ ...minimal, options: { leaseMs: 1100, tickMs: 21 } }));
      const env = {
        HOLDFAST_NODE_OPTIONS_LEASEMS: "1200",
        HOLDFAST_NODE_DATA: "/other",
        HOLDFAST_ENDPOINTS: "x",
      };
      const config = loadConfig({ file, env, settings: ["options.leaseMs=1300", "deferCommits=false"] });
      assert.equal(config.deferCommits, false);
      assert.equal(config.options.leaseMs, 1300);
      assert.equal(config.options.tickMs, 21);
      assert.equal(config.data, "/other");
      assert.equal(loadConfig({ file, env: {}, settings: [] }).data, join(directory, "d/n1"));
      const bad = (run: () => unknown, pattern: RegExp) =>
        assert.throws(run, (error) => error instanceof NodeExitError && pattern.test(error.message));
      bad(() => loadConfig({ env: {}, settings: [] }), /a node requires a configuration/);
      bad(() => loadConfig({ file, env: { HOLDFAST_NODE_FROB: "1" }, settings: [] }), /HOLDFAST_NODE_FROB/);
      const service = {
        HOLDFAST_NODE_SERVICE_HOST: "10.96.0.7",
        HOLDFAST_NODE_SERVICE_PORT: "7401",
        HOLDFAST_NODE_SERVICE_PORT_GRPC: "7401",
        HOLDFAST_NODE_PORT: "tcp://10.96.0.7:7401",
        HOLDFAST_NODE_PORT_7401_TCP: "tcp://10.96.0.7:7401",
        HOLDFAST_NODE_PORT_7401_TCP_PROTO: "tcp",
        HOLDFAST_NODE_PORT_7401_TCP_PORT: "7401",
        HOLDFAST_NODE_PORT_7401_TCP_ADDR: "10.96.0.7",
        HOLDFAST_NODE_N1_SERVICE_HOST: "10.96.0.8",
        HOLDFAST_NODE_N1_PORT: "tcp://10.96.0.8:7401",
      };
      assert.deepEqual(
        loadConfig({ file, env: service, settings: [] }),
        loadConfig({ file, env: {}, settings: [] }),
      );
      for (const key of ["HOLDFAST_NODE_PORT", "HOLDFAST_NODE_LISTEN_PORT", "HOLDFAST_NODE_SERVICE"])
        bad(
          () => loadConfig({ file, env: { [key]: "7401" }, settings: [] }),
          new RegExp(`${key} names no setting`),
        );
      bad(() => loadConfig({ file, env: {}, settings: ["frob=1"] }), /no setting frob/);
      bad(() => loadConfig({ file, env: {}, settings: ["frob"] }), /expected path=value/);
      bad(() => loadConfig({ file: join(directory, "none"), env: {}, settings: [] }), /cannot be read/);
      writeFileSync(file, "name: [");
      bad(() => loadConfig({ file, env: {}, settings: [] }), /line 1/);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  it("accepts the files of deploy/, which differ in the name alone", () => {
    const files = ["n1", "n2", "n3"].map((name) =>
      readFileSync(new URL(`../../../deploy/${name}.yaml`, import.meta.url), "utf8"),
    );
    files.forEach((text, i) => {
      const config = checkConfig(parse(text), "/etc/holdfast");
      assert.equal(config.name, `n${i + 1}`);
      assert.equal(config.listen.grpc, `10.77.0.${i + 1}:7401`);
      assert.equal(
        text.replaceAll(/^name: n\d$|Host n\d /gm, ""),
        files[0]?.replaceAll(/^name: n\d$|Host n\d /gm, ""),
      );
    });
  });

  it("says whether a file is right, without starting anything", () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-config-"));
    try {
      const file = join(directory, "node.json");
      const config = { ...minimal, shares: [{ name: "demo", path: "share" }] };
      writeFileSync(file, JSON.stringify(config));
      const sources = { file, env: {}, settings: [] };
      assert.throws(() => checkedConfig(sources), /share demo: there is no directory .*share/);
      mkdirSync(join(directory, "share"));
      assert.match(
        checkedConfig(sources).join("\n"),
        /is valid: n1 of cluster test \(n1, n2\)\nit serves demo/,
      );
      assert.deepEqual(readdirSync(directory).sort(), ["node.json", "share"]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
