import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, renameSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { askInTurn } from "../../src/admin/ask.js";
import { events } from "../../src/cli/commands/events.js";
import { status } from "../../src/cli/commands/status.js";
import { type CliContext, makeContext } from "../../src/cli/context.js";
import { connectKeys } from "../../src/client/index.js";
import { Collector } from "../../src/console/collect.js";
import { type ConditionCode, CONDITIONS } from "../../src/wire/conditions.js";
import { TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const POLL_MS = 250;
const ANNA = `anna:${"a".repeat(32)}:*\n`;

/** Something that is done to the cluster and undone, and the conditions that it brings about, with their subjects. */
interface Fault {
  readonly what: string;
  readonly brings: Partial<Record<ConditionCode, string>>;
  begin(): unknown;
  end(): unknown;
}

describe("a condition is in status, its JSON, the console, the events and the metrics", function () {
  this.timeout(3 * WITHIN_MS);
  let cluster: TestCluster;
  const configs = new Map<string, string>();
  const path = (name: string) => join(cluster.folder, name);
  const backupResult = () => join(cluster.node("n3").data, "backup-result");
  const asked = () => ({ endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS });

  before(async () => {
    // A loaded machine must not be a condition of its own.
    cluster = await TestCluster.create(3, { loopDelayDegradedMs: 60_000 });
    mkdirSync(path("home"), { mode: 0o700 });
    for (const { name, config } of cluster.nodes) {
      writeFileSync(path(`${name}.users`), ANNA, { mode: 0o600 });
      const settings = parse(readFileSync(config, "utf8"));
      settings.shares.push({ name: "home", path: path("home"), modes: true });
      configs.set(name, stringify({ ...settings, users: path(`${name}.users`) }));
      writeFileSync(config, configs.get(name) ?? "");
    }
    cluster.startAll();
    await cluster.untilReady();
  });
  after(() => cluster?.destroy());

  async function output(format: string, command: (context: CliContext) => Promise<number>) {
    let text = "";
    const keep = (line: string) => void (text += `${line}\n`);
    const context = makeContext({ endpoints: cluster.endpoints, output: format });
    const code = await command({ ...context, out: keep, say: format === "json" ? () => {} : keep });
    return { code, text };
  }

  interface Coded {
    readonly code?: string;
    readonly subject?: string;
  }
  const keys = (list: readonly Coded[]) => list.map(({ code, subject }) => `${code} ${subject}`);

  /** Each place gives "CODE subject" of its conditions. The text of `status` has no subjects. */
  const PLACES: Record<string, () => Promise<string[]>> = {
    async events() {
      const { text } = await output("json", (context) => events(context, { kinds: [], limit: 1_000 }));
      const { items } = JSON.parse(text) as { items: (Coded & { kind: string; seenBy: string[] })[] };
      const latest = new Map(
        items.flatMap((each) => each.seenBy.map((node) => [`${node} ${keys([each])[0]}`, each])),
      );
      return keys([...latest.values()].filter(({ kind }) => !kind.endsWith("-over")));
    },
    async metrics() {
      const running = cluster.nodes.filter(({ name }) => cluster.isRunning(name));
      const pages = await Promise.all(
        running.map(async ({ http }) => (await fetch(`http://${http}/metrics`)).text()),
      );
      const series = pages
        .join("")
        .matchAll(/^holdfast_condition\{code="(\w+)",severity="\w+",subject="(.*)"\} 1$/gm);
      return [...series].map(([, code, subject]) => `${code} ${subject}`);
    },
    status: async () => (await output("table", status)).text.match(/(?<=\. Next: .* \[)\w+(?=\]$)/gm) ?? [],
    json: async () => keys(JSON.parse((await output("json", status)).text).conditions),
    console: async () => keys((await new Collector(asked()).picture()).conditions),
  };

  const everywhere = (brings: Fault["brings"], isPresent: boolean) =>
    Promise.all(
      Object.entries(PLACES).map(([place, read]) =>
        until(
          `${place} has it: ${isPresent}`,
          WITHIN_MS,
          async () => {
            const found = await read();
            for (const [code, subject] of Object.entries(brings)) {
              const key = place === "status" ? code : `${code} ${subject}`;
              assert.equal(found.includes(key), isPresent, `${key} in ${found.join(", ")}`);
            }
            return true;
          },
          POLL_MS,
        ),
      ),
    );

  const cordonAll = (cordoned: boolean) =>
    Promise.all(
      cluster.nodes.map(({ name }) => askInTurn(asked(), "ScheduleNode", { node: name, cordoned })),
    );

  function rewrite(file: string, text: string): void {
    writeFileSync(file, text);
    cluster.signal("n3", "SIGHUP");
  }

  async function restart(file: string, text: string): Promise<void> {
    await cluster.kill("n3", "SIGTERM");
    writeFileSync(file, text);
    cluster.startNode("n3");
    await cluster.untilReady();
  }

  /** n3 gets other settings, or its first share does. */
  const configured = (
    top: object,
    share: object = {},
    apply: (file: string, text: string) => unknown = rewrite,
  ) => ({
    begin() {
      const settings = parse(configs.get("n3") ?? "");
      Object.assign(settings.shares[0], share);
      return apply(cluster.node("n3").config, stringify({ ...settings, ...top }));
    },
    end: () => apply(cluster.node("n3").config, configs.get("n3") ?? ""),
  });
  const users = (text: string) => ({
    begin: () => rewrite(path("n3.users"), text),
    end: () => rewrite(path("n3.users"), ANNA),
  });

  const FAULTS: readonly Fault[] = [
    {
      what: "another users file",
      brings: { USERS_DIFFER: "cluster" },
      ...users(ANNA.replace("anna", "ben")),
    },
    { what: "a broken users file", brings: { USERS_FILE_INVALID: "node/n3" }, ...users("anna:?\n") },
    {
      what: "a broken configuration",
      brings: { CONFIG_INVALID: "node/n3" },
      ...configured({ logLevel: "loud" }),
    },
    {
      what: "a setting that needs a restart",
      brings: { RESTART_NEEDED: "node/n3" },
      ...configured({ logLevel: "warn" }),
    },
    {
      what: "other writers",
      brings: { RIGHTS_DIFFER: "cluster" },
      ...configured({}, { writers: ["user:anna"] }),
    },
    {
      what: "an unknown user",
      brings: { ACCOUNT_DOUBTFUL: "share/demo" },
      ...configured({}, { users: ["user:carl"] }),
    },
    {
      what: "an NFS export at one node, which does not listen for NFS",
      brings: { EXPORT_DOUBTFUL: "share/demo" },
      ...configured({}, { nfs: [{ from: "127.0.0.0/8", as: "user:anna" }] }),
    },
    {
      what: "a share that is not continuously available at one node",
      brings: { SHARES_DIFFER: "cluster", SHARE_SETTINGS_CONFLICT: "share/demo" },
      ...configured({}, { continuouslyAvailable: false }, restart),
    },
    {
      what: "another address of a member",
      brings: { SETTING_IGNORED: "node/n3" },
      ...configured({}),
      begin: () =>
        rewrite(
          cluster.node("n3").config,
          (configs.get("n3") ?? "").replace(cluster.node("n2").grpc, "127.0.0.1:1"),
        ),
    },
    {
      what: "a backup that has failed",
      brings: { BACKUP_FAILED: "node/n3" },
      begin: () => writeFileSync(backupResult(), "exit-code\n"),
      end: () => writeFileSync(backupResult(), "success\n"),
    },
    {
      what: "a backup timer that no longer runs",
      brings: { BACKUP_OVERDUE: "node/n3" },
      begin() {
        writeFileSync(backupResult(), "success\n");
        utimesSync(backupResult(), 0, Date.now() / 1_000 - 4 * 3_600);
      },
      end: () => writeFileSync(backupResult(), "success\n"),
    },
    {
      what: "a pause",
      brings: { FAILOVERS_PAUSED: "cluster" },
      begin: () => askInTurn(asked(), "PauseTakeovers", { forMs: 3_600_000, reason: "test" }),
      end: () => askInTurn(asked(), "PauseTakeovers", {}),
    },
    {
      what: "cordoned nodes, and a key whose server has left",
      brings: { NO_NODE_ACCEPTS_SESSIONS: "cluster", KEYS_WITHOUT_SERVER: "group/kv" },
      async begin() {
        const keys = connectKeys({ nodes: asked().endpoints, server: "kv-a", group: "kv" });
        await keys.claim("cart", Buffer.of());
        await keys.leave();
        await cordonAll(true);
      },
      async end() {
        await cordonAll(false);
        await askInTurn(asked(), "RemoveServer", { name: "kv-a", dropKeys: true });
      },
    },
    {
      what: "a root that local users can enter",
      brings: { SHARE_ROOT_OPEN: "share/home" },
      begin: () => chmodSync(path("home"), 0o755),
      end: () => chmodSync(path("home"), 0o700),
    },
    {
      what: "one share whose directory is gone",
      brings: { SHARE_NOT_SERVED: "share/demo" },
      begin: () => renameSync(cluster.share, path("away")),
      end: () => renameSync(path("away"), cluster.share),
    },
    {
      what: "storage that is gone",
      brings: { NOT_SERVING: "node/n1", NO_NODE_SERVES: "cluster" },
      begin: () => [cluster.share, path("home")].map((share) => renameSync(share, `${share}.away`)),
      end: () => [cluster.share, path("home")].map((share) => renameSync(`${share}.away`, share)),
    },
    {
      what: "two nodes that are down",
      brings: {
        NODE_UNREACHABLE: "node/n3",
        QUORUM_LOST: "cluster",
        LEADER_UNKNOWN: "node/n1",
        LEASE_NOT_HELD: "node/n1",
      },
      begin: () => Promise.all([cluster.kill("n2"), cluster.kill("n3")]),
      end: () => ["n2", "n3"].map((name) => cluster.startNode(name)),
    },
  ];

  for (const fault of FAULTS)
    it(`until it ends: ${Object.keys(fault.brings).join(", ")}, from ${fault.what}`, async () => {
      await fault.begin();
      try {
        await everywhere(fault.brings, true);
        const severities = Object.keys(fault.brings).map(
          (code) => CONDITIONS[code as ConditionCode].severity,
        );
        const expected = severities.includes("critical") ? 4 : severities.includes("error") ? 3 : 0;
        await until(
          `status exits with ${expected}`,
          WITHIN_MS,
          async () => {
            const { code, text } = await output("table", status);
            assert.equal(code, expected, text);
            return true;
          },
          POLL_MS,
        );
      } finally {
        await fault.end();
      }
      await everywhere(fault.brings, false);
    });
});
