import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { changedSettings, withReloaded } from "../../src/node/changed-settings.js";
import { configSchema, reloaded } from "../../src/node/config-schema.js";
import { loadConfig, type NodeConfig } from "../../src/node/config.js";
import { Rights } from "../../src/node/rights.js";
import { SHARE_FIELDS, type ShareField, TAKES_EFFECT } from "../../src/node/schema/share.js";
import { fieldsOf } from "../../src/node/schema/structure.js";
import { nullLog } from "../../src/runtime/null.js";

type Schema = Parameters<typeof fieldsOf>[0];

function leavesOf(schema: Schema, path: readonly string[] = []): [path: string, schema: Schema][] {
  const fields = [...fieldsOf(schema)];
  if (fields.length === 0) return [[path.join("."), schema]];
  return fields.flatMap(([key, inner]) => leavesOf(inner, [...path, key]));
}

/** A configuration with every section, in which the field `edited` has a value of its own. */
function filled(edited: string, schema: Schema = configSchema, path: readonly string[] = []): unknown {
  const fields = [...fieldsOf(schema)];
  if (fields.length === 0) return path.join(".") === edited ? "edited" : "as at the start";
  return Object.fromEntries(fields.map(([key, inner]) => [key, filled(edited, inner, [...path, key])]));
}

describe("a setting that is edited at a running node", () => {
  const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }];
  const tls = { cert: "cert", key: "key", ca: "ca", operators: ["ops"] };
  const share = { name: "plans", path: "." };
  const base = {
    name: "n1",
    data: "data",
    cluster: { id: "test", members },
    tls,
    console: { listen: "127.0.0.1:7801", operators: ["anna"] },
    nfs: { listen: "127.0.0.1:2049" },
    shares: [share],
  };
  let directory: string;
  before(() => (directory = mkdtempSync(join(tmpdir(), "holdfast-edits-"))));
  after(() => rmSync(directory, { recursive: true }));

  async function rightsAfter(edit: object): Promise<Rights> {
    const sources = { file: join(directory, "node.yaml"), env: {}, settings: [] };
    writeFileSync(sources.file, JSON.stringify(base));
    const rights = new Rights(loadConfig(sources), nullLog, sources);
    writeFileSync(sources.file, JSON.stringify({ ...base, ...edit }));
    await rights.reload();
    assert.deepEqual(textsOf(rights, "CONFIG_INVALID"), []);
    return rights;
  }
  const textsOf = (rights: Rights, wanted: string) =>
    rights.conditions().flatMap(({ code, text }) => (code === wanted ? text : []));

  it("is taken up or asks for a restart, whichever field it is", () => {
    const silent = leavesOf(configSchema).filter(([path]) => {
      const written = filled(path) as NodeConfig;
      const running = withReloaded(filled("") as NodeConfig, written);
      const isInForce = JSON.stringify(running).includes("edited");
      const [warning] = changedSettings(running, written);
      assert.ok(!isInForce || warning === undefined, path);
      return !isInForce && !warning?.text.includes(path);
    });
    assert.deepEqual(
      silent.map(([path]) => path),
      ["cluster.members", "cluster.join", "cluster.joiners", "shares"],
    );
  });

  it("is in force at once if the schema says so", async () => {
    const edits: Record<string, [object, (rights: Rights) => unknown]> = {
      "tls.operators": [{ tls: { ...tls, operators: ["new"] } }, (rights) => rights.operators],
      "tls.keyGroups": [{ tls: { ...tls, keyGroups: { g: ["new"] } } }, (rights) => rights.keyGroups?.["g"]],
      "console.operators": [
        { console: { ...base.console, operators: ["new"] } },
        (rights) => rights.consoleOperators,
      ],
    };
    for (const [path] of leavesOf(configSchema).filter(([, schema]) => reloaded.has(schema))) {
      const [edit, read] = edits[path] ?? assert.fail(`${path} has no case`);
      const rights = await rightsAfter(edit);
      assert.deepEqual([read(rights), textsOf(rights, "RESTART_NEEDED")], [["new"], []], path);
    }
  });

  it("is taken up or asks for a restart, whichever field of a share it is", async () => {
    const values: Record<ShareField, unknown> = {
      name: "other",
      path: "/",
      adopt: "always",
      acceptIncoherent: true,
      acceptOverlap: true,
      acls: true,
      modes: true,
      newFileMode: "0640",
      accessBasedEnumeration: true,
      acceptSambaAcls: true,
      users: ["user:anna"],
      writers: ["user:anna"],
      networks: ["192.0.2.0/24"],
      encrypt: true,
      hidden: true,
      nfs: [{ from: "192.0.2.0/24", as: "user:anna" }],
      offlineFiles: "manual",
      streams: true,
      snapshots: "/snapshots",
      followSymlinks: true,
      leases: "read",
      continuouslyAvailable: false,
      sizeBytes: 1_000_000_000,
      handleTimeoutMs: 5_000,
    };
    for (const field of SHARE_FIELDS) {
      const rights = await rightsAfter({ shares: [{ ...share, [field]: values[field] }] });
      const warnings = textsOf(rights, "RESTART_NEEDED").join();
      if (TAKES_EFFECT[field] !== "reload") assert.match(warnings, /restarts/, field);
      else assert.deepEqual([rights.catalog.shares[0]?.[field], warnings], [values[field], ""], field);
    }
  });
});
