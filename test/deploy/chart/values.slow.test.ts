import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { checkConfig } from "../../../src/node/config.js";
import { CHART, rendered, skipWithout } from "./helm.js";

interface Schema {
  readonly properties?: Record<string, Schema>;
}

const image = "holdfast:1";
const schema: Schema = JSON.parse(readFileSync(join(CHART, "values.schema.json"), "utf8"));

const pathsOf = ({ properties = {} }: Schema): string[][] =>
  Object.entries(properties).flatMap(([key, inner]) => [
    [key],
    ...pathsOf(inner).map((path) => [key, ...path]),
  ]);
const at = (path: readonly string[], value: unknown) =>
  path.reduceRight((inner, key) => ({ [key]: inner }), value) as object;
const find = (objects: ReturnType<typeof rendered>, kind: string) =>
  objects.find((object) => object.kind === kind);
const configOf = (values: object, ...flags: string[]) =>
  parse(find(rendered({ image, ...values }, CHART, ...flags), "ConfigMap").data["node.yaml"]);
const podsOf = (objects: ReturnType<typeof rendered>) => objects.flatMap(({ spec }) => spec?.template ?? []);

describe("the chart's values", function () {
  this.timeout(300_000);
  let directory: string;
  before(function () {
    skipWithout(this, "helm");
    directory = mkdtempSync(join(tmpdir(), "holdfast-values-"));
  });
  after(() => directory && rmSync(directory, { recursive: true }));

  it("mean their default when they are empty, or are rejected by name", () => {
    const byDefault = rendered({ image });
    // One generator makes all the node's settings, so the first two levels of `tls` and one of each other kind stand for them.
    const settings = [
      "tls",
      "insecure",
      "logLevel",
      "options",
      "options.leaseMs",
      "tls.operators",
      "tls.ca",
      "listen.grpc",
    ];
    const paths = pathsOf(schema).filter(
      ([first, ...rest]) => first !== "config" || ["", ...settings].includes(rest.join(".")),
    );
    assert.ok(paths.length > 70, `${paths.length} values`);
    for (const path of paths)
      for (const empty of [null, ""]) {
        const what = `${path.join(".")}: ${JSON.stringify(empty)}`;
        let objects: typeof byDefault;
        try {
          objects = rendered({ image, ...at(path, empty) });
        } catch (error) {
          const said = String((error as { stderr: unknown }).stderr);
          assert.match(said, /specifications of the schema|image is not set/, what);
          assert.ok(said.includes(path.at(-1) ?? ""), `${what}: ${said}`);
          continue;
        }
        assert.deepEqual(objects, byDefault, what);
      }
  });

  it("turn TLS off only by false, also without the schema", () => {
    assert.equal(configOf({ tls: { enabled: false } }).insecure, true);
    for (const enabled of [null, "", 0, "no"]) {
      const { tls, insecure } = configOf({ tls: { enabled } }, "--skip-schema-validation");
      assert.deepEqual([tls.ca, insecure], ["/tls/ca.crt", undefined]);
    }
    assert.throws(
      () => configOf({ tls: { enabled: false }, config: { tls: { operators: ["a"] } } }),
      /tls.enabled is false/,
    );
  });

  it("take the settings that a node takes, and reject those that it rejects", () => {
    const right = [
      { logLevel: "warn", deferCommits: false, labels: { rack: "a" } },
      { options: { leaseMs: "2s", appendBytesMax: 2_000_000, inflightBytesMax: "64M" } },
      { tls: { operators: ["anna"], keyGroups: { app: ["ben"] } }, audit: { file: "/dev/stdout" } },
      { shares: [{ name: "a", path: "/a", users: "user:anna", nfs: "10.0.0.0/8=user:anna" }] },
    ];
    for (const config of right) checkConfig({ ...configOf({ config }), name: "hf-0" }, "/");
    const wrong = [
      ...[
        { loglevel: "warn" },
        { logLevel: "loud" },
        { tls: { operators: [] } },
        { shares: [{ name: "a" }] },
      ],
      ...[{ leaseMs: 1 }, { leaseMs: "soon" }, { leasems: 2000 }].map((options) => ({ options })),
    ];
    for (const config of wrong) {
      assert.throws(() => configOf({ config }), /specifications of the schema/, JSON.stringify(config));
      assert.throws(
        () => checkConfig({ ...configOf({ config }, "--skip-schema-validation"), name: "hf-0" }, "/"),
        /configuration: /,
      );
    }
  });

  it("give every pod the labels and annotations, and every container limits", () => {
    const resources = { limits: { cpu: 1, memory: "1Gi" } };
    const each = { resources, watchdog: { resources }, snapshots: { resources }, jobs: { resources } };
    const pods = podsOf(
      rendered({ image, restore: true, podLabels: { a: "b" }, podAnnotations: { c: "d" }, ...each }),
    );
    assert.equal(pods.length, 3);
    for (const { metadata, spec } of pods) {
      assert.deepEqual([metadata.labels.a, metadata.annotations.c], ["b", "d"]);
      for (const container of [...(spec.initContainers ?? []), ...spec.containers])
        assert.deepEqual(container.resources.limits, resources.limits, container.name);
    }
  });

  it("leave the ids to OpenShift, unless they were chosen", () => {
    const idsOf = (values: object, ...flags: string[]) =>
      podsOf(rendered({ image, ...values }, CHART, ...flags)).map(({ spec: { securityContext: ids } }) =>
        [ids.runAsUser, ids.runAsGroup, ids.fsGroup].join(),
      );
    assert.deepEqual(idsOf({}), Array(3).fill("10077,10077,10077"));
    assert.deepEqual(idsOf({}, "--api-versions=security.openshift.io/v1"), Array(3).fill(",,"));
    assert.deepEqual(idsOf({ openShift: true, podSecurityContext: { fsGroup: 5 } }), Array(3).fill(",,5"));
  });

  it("give Argo CD no hook that runs before the pods exist", () => {
    const hooks = rendered({ image }).flatMap(({ metadata }) =>
      metadata.annotations?.["helm.sh/hook"] ? [metadata.annotations["argocd.argoproj.io/hook"]] : [],
    );
    assert.deepEqual(new Set(hooks), new Set(["Skip", "Sync"]));
    assert.equal(
      podsOf(rendered({ image, jobs: { beforeUpgrade: false } }, CHART, "--skip-tests")).length,
      1,
    );
  });

  it("give each release a job of its own in Prometheus", () => {
    const { spec } = find(
      rendered({ image, podMonitor: { enabled: true } }, CHART, "--namespace=ns"),
      "PodMonitor",
    );
    assert.equal(spec.podMetricsEndpoints[0].relabelings[0].replacement, "holdfast/ns/hf");
  });

  it("work in a chart that depends on this one", () => {
    const { version } = parse(readFileSync(join(CHART, "Chart.yaml"), "utf8"));
    const dependencies = [{ name: "holdfast", version, condition: "holdfast.enabled" }];
    writeFileSync(
      join(directory, "Chart.yaml"),
      JSON.stringify({ apiVersion: "v2", name: "app", version: "1.0.0", dependencies }),
    );
    cpSync(CHART, join(directory, "charts", "holdfast"), { recursive: true });
    const objectsOf = (holdfast: object) =>
      rendered({ global: { a: 1 }, holdfast: { image, enabled: true, ...holdfast } }, directory);
    assert.deepEqual(
      objectsOf({}).filter(({ metadata }) => !metadata.name.startsWith("hf-holdfast")),
      [],
    );
    assert.deepEqual(objectsOf({ fullnameOverride: "hf" }), rendered({ image }));
    assert.deepEqual(objectsOf({ enabled: false }), []);
    assert.throws(() => objectsOf({ tls: { enabled: null } }), /enabled/);
  });

  it("keep snapshots within a quarter of the volume, but never remove the newest", () => {
    const { command } = podsOf(rendered({ image }))[0].spec.containers[1];
    const prune = /^prune\(\) \{.*?^\}/ms.exec(command[2])?.[0];
    const left = (volumeKib: number) => {
      const fill =
        "mkdir -p snapshots; for n in 1 2 3 4; do head -c 1M /dev/urandom >snapshots/$n.snapshot; done";
      const script = `${fill}; stat() { echo '${volumeKib} * 1024'; }; ${prune}; prune >/dev/null; echo snapshots/*`;
      return execFileSync("sh", ["-c", script], { cwd: directory, encoding: "utf8" }).match(/\d/g)?.join("");
    };
    assert.deepEqual([20_000, 10_000, 100].map(left), ["1234", "34", "4"]);
  });
});
