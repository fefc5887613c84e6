import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { useTls } from "../../src/admin/endpoint.js";
import { askAny, askInTurn } from "../../src/admin/ask.js";
import { Authority } from "../../src/cli/certs/authority.js";
import { connect } from "../../src/client/index.js";
import { v1 } from "../../src/wire/index.js";
import { createDisk, type TestDisk } from "../chaos/disks.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const RULES = fileURLToPath(new URL("../../../deploy/monitoring/", import.meta.url));
const WITHIN_MS = 90_000;
/** A disk that takes so long for a sync is slow: the fault itself, not a wait for something. */
const SYNC_MS = 300;

/** Each alert of deploy/monitoring by what it is there for, done to a cluster that a Prometheus watches. */
describe("the alerts", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let disk: TestDisk | undefined;
  let shareDisk: TestDisk | undefined;
  let prometheus: ChildProcess | undefined;
  let port = 0;

  before(async function () {
    if (spawnSync("promtool", ["--version"]).status !== 0) {
      process.stdout.write("\nSKIPPED: alerts were not tried: prometheus is not installed\n");
      return this.skip();
    }
    cluster = await TestCluster.create();
    const configs = cluster.nodes.map(({ config }) => readFileSync(config, "utf8"));
    disk = await createDisk(cluster.folder, "n1", 256).catch((error: unknown) => {
      process.stdout.write(
        `\nSKIPPED: alerts were not tried: no disk can be mounted here: ${String(error)}\n`,
      );
      return undefined;
    });
    if (disk === undefined) return this.skip();
    shareDisk = await createDisk(cluster.folder, "share", 64);
    const directory = join(cluster.folder, "certs");
    const authority = new Authority(directory);
    authority.create(10);
    const file = (name: string) => join(directory, name);
    cluster.nodes.forEach(({ name, config }, i) => {
      authority.issue(name, ["127.0.0.1"], 10);
      const tls = `tls: { ca: ${file("ca.crt")}, cert: ${file(`${name}.crt`)}, key: ${file(`${name}.key`)} }\n`;
      writeFileSync(config, `${configs[i]}${tls}`);
    });
    authority.issue("operator", [], 10);
    const [ca, cert, key] = ["ca.crt", "operator.crt", "operator.key"].map((name) =>
      readFileSync(file(name)),
    );
    if (ca && cert && key) useTls({ ca, cert, key });
    cluster.startAll();
    await cluster.untilReady();

    // How long a cause has to last is for `promtool test rules`.
    writeFileSync(
      file("rules.yml"),
      readFileSync(`${RULES}alerts.yml`, "utf8").replaceAll(/^ +for: .*\n/gm, ""),
    );
    const targets = JSON.stringify(cluster.nodes.map(({ http }) => http));
    writeFileSync(
      file("prometheus.yml"),
      `global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [rules.yml]
scrape_configs: [{ job_name: holdfast, static_configs: [{ targets: ${targets} }] }]
`,
    );
    [port = 0] = await freePorts(1);
    const flags = [`--config.file=${file("prometheus.yml")}`, `--storage.tsdb.path=${file("series")}`];
    prometheus = spawn("prometheus", [...flags, `--web.listen-address=127.0.0.1:${port}`], {
      stdio: "ignore",
    });
  });
  after(async () => {
    useTls(undefined);
    prometheus?.kill("SIGKILL");
    await disk?.thaw();
    await cluster?.destroy().catch(() => undefined);
    await disk?.close();
    await shareDisk?.close();
    await cluster?.destroy();
  });

  async function firing(): Promise<string[]> {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/alerts`);
    const { data } = (await response.json()) as { data: { alerts: { labels: { alertname: string } }[] } };
    return [...new Set(data.alerts.map(({ labels }) => labels.alertname))].sort();
  }
  const raised = new Set<string>();
  const fires = (...names: string[]) =>
    until(`${names.join(", ")}`, WITHIN_MS, async () => {
      const now = await firing();
      const missing = names.filter((name) => !now.includes(name));
      if (missing.length > 0) throw new Error(`${missing.join(", ")} not among ${now.join(", ")}`);
      for (const name of names) raised.add(name);
      return true;
    });

  it("are raised after the time that they say", () => {
    const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", `${RULES}alerts.test.yml`], {
      encoding: "utf8",
    });
    assert.equal(status, 0, stdout + stderr);
  });

  it("are raised by their causes", async () => {
    const endpoints = cluster.endpoints.split(",");
    // A certificate of ten days and a small disk; nothing else is wrong.
    await fires("HoldfastCertificateEnds", "HoldfastDiskFillsUp");
    // Without their `for`, the rules also fire on what passes by itself.
    await until("no other alert fires", WITHIN_MS, async () => {
      assert.deepEqual(await firing(), ["HoldfastCertificateEnds", "HoldfastDiskFillsUp"]);
      return true;
    });

    await shareDisk?.fill(1024 * 1024);
    const pause = { forMs: 3_600_000, reason: "test" };
    await askInTurn({ endpoints, timeoutMs: WITHIN_MS }, "PauseTakeovers", pause);
    await fires("HoldfastTakeoversPaused");

    const { config } = cluster.node("n2");
    const inForce = readFileSync(config, "utf8");
    writeFileSync(config, `${inForce}logLevel: debug\n`);
    await fires("HoldfastWarning");
    writeFileSync(config, inForce);

    let moved = 0;
    await until("leaders have changed often", WITHIN_MS, async () => {
      const leader = (await askAny({ endpoints, timeoutMs: WITHIN_MS }, "GetStatus", {})).leader;
      const to = cluster.nodes.find(({ name }) => name !== leader)?.name ?? "";
      await askInTurn({ endpoints, timeoutMs: WITHIN_MS }, "MoveLeader", { to, reason: "test" });
      return ++moved > 12;
    });
    await fires("HoldfastUnrest", "HoldfastShareFillsUp");
    await until("status warns of the share", WITHIN_MS, async () => {
      const { warnings } = await askAny({ endpoints, timeoutMs: WITHIN_MS }, "GetStatus", {});
      return warnings.some((text) => text.startsWith("share demo is over 95% full. Next: "));
    });
    await shareDisk?.unfill();

    const directory = join(cluster.folder, "certs");
    const [ca, cert, key] = ["ca.crt", "operator.crt", "operator.key"].map((name) =>
      readFileSync(join(directory, name)),
    );
    assert.ok(ca && cert && key);
    const session = await connect({ nodes: endpoints, tls: { ca, cert, key }, deadlineMs: WITHIN_MS });
    let slow = true;
    let locked = 0;
    const work = (async () => {
      const handle = await session.open("demo:/busy", { disposition: "open-if" });
      while (slow) {
        await handle.lock({ offset: 0, length: 1 });
        await handle.unlock({ offset: 0, length: 1 });
        locked++;
      }
    })();
    const disturbed = (async () => {
      while (slow) {
        await disk?.freeze();
        await sleep(SYNC_MS);
        await disk?.thaw();
        const before = locked;
        await until("the cluster works on", WITHIN_MS, () => !slow || locked > before);
      }
    })();
    await fires("HoldfastDiskSlow").finally(() => {
      slow = false;
    });
    await Promise.all([work, disturbed]);
    await session.close();

    // During a pause the leader writes the time into the log each second.
    await disk?.freeze();
    await fires("HoldfastNodeLags");
    await disk?.thaw();

    await askInTurn({ endpoints, timeoutMs: WITHIN_MS }, "PauseTakeovers", {});
    for (let failovers = 0; failovers < 3; failovers++) {
      await cluster.kill("n3");
      await until("n3 is down", WITHIN_MS, async () => {
        const { nodes } = await askAny({ endpoints, timeoutMs: WITHIN_MS }, "ListNodes", {});
        return nodes.some(({ name, status }) => name === "n3" && status === v1.NodeStatus.NODE_DOWN);
      });
      cluster.startNode("n3");
      await cluster.untilReady();
    }
    await fires("HoldfastRepeatedFailovers");

    await disk?.fill(0);
    await fires("HoldfastDiskFull");
    await disk?.unfill();

    await cluster.kill("n2");
    await cluster.kill("n3");
    await fires(
      "HoldfastNodeAway",
      "HoldfastMajorityAway",
      "HoldfastNoLeader",
      "HoldfastNoNodeServesFiles",
      "HoldfastServesNoFiles",
      "HoldfastProblem",
      "HoldfastLinkDown",
    );
    const all = readFileSync(`${RULES}alerts.yml`, "utf8").match(/(?<=alert: )\w+/g);
    // A note takes another release, or storage on these hosts, and a problem that returns takes ten minutes.
    // `promtool test rules` raises their alerts, and that of cordoned nodes, whose metric conditions.test.ts checks.
    const byPromtool = ["HoldfastNote", "HoldfastProblemReturns", "HoldfastNoNodeAcceptsSessions"];
    // These targets are static, and never disappear.
    byPromtool.push("HoldfastNoTargets");
    assert.deepEqual([...raised, ...byPromtool].sort(), all?.sort());
  });

  it("stand beside a board on which every expression finds its figures", async () => {
    for (const { name } of cluster.nodes) if (!cluster.isRunning(name)) cluster.startNode(name);
    await cluster.untilReady();
    // Some panels are of the latest failover.
    await cluster.kill("n3");
    const expressions: string[] = [];
    JSON.parse(readFileSync(`${RULES}grafana.json`, "utf8"), (key, value) => {
      if (key === "expr") expressions.push(value.replaceAll("$job", "holdfast"));
      return value;
    });
    assert.ok(expressions.length >= 20);
    for (const query of expressions)
      await until(query, WITHIN_MS, async () => {
        const response = await fetch(
          `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(query)}`,
        );
        const { data, error } = (await response.json()) as { data: { result: unknown[] }; error?: string };
        assert.ifError(error);
        return data.result.length > 0;
      });
  });
});
