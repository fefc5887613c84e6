import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import type { Host } from "../lab/host.js";
import { missingPrograms } from "../lab/needs.js";
import { CHECKOUT, Network } from "../lab/network.js";
import { collect, end, outputOf, WITHIN_MS } from "../lab/processes.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";

interface Service {
  readonly entrypoint?: string[];
  readonly environment?: Record<string, string>;
  readonly volumes: string[];
  readonly networks?: { cluster?: { ipv4_address: string } };
}

const PASSWORD = "correct horse";
const NODES = ["n1", "n2", "n3"];
const deployed = (name: string) => readFileSync(join(CHECKOUT, "deploy", name), "utf8");
const { services } = parse(deployed("compose.yaml"), { merge: true }) as {
  services: Record<string, Service>;
};
const ofImage = (instruction: string) =>
  JSON.parse(new RegExp(`^${instruction} (.*)`, "m").exec(deployed("Dockerfile"))?.[1] ?? "") as string[];

/** Each service runs on a host of its own, as the image's user. Its volumes are directories, whose paths replace the mount points. */
describe("the services of deploy/compose.yaml", function () {
  this.timeout(2 * WITHIN_MS);
  let network: Network | undefined;
  const hosts = new Map<string, Host>();
  const output = new Map<string, string>();

  before(async function () {
    const why = missingPrograms({ openssl: "openssl", smbclient: "smbclient" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    for (const [name, { networks }] of Object.entries(services)) {
      const address = networks?.cluster?.ipv4_address ?? `10.77.0.${130 + hosts.size}`;
      hosts.set(name, await network.add(`h${hosts.size}`, address));
    }
  });
  after(() => network?.close());

  function start(name: string, args?: string[]): ChildProcess {
    const { directory, checkout, node } = network as Network;
    const { entrypoint, environment = {}, volumes } = services[name] as Service;
    const mounts = volumes.map((volume) => volume.split(":") as [string, string]);
    const moved = (text: string) =>
      mounts.reduce(
        (sum, [source, target]) => sum.replaceAll(target, join(directory, "volumes", source)),
        text,
      );
    for (const [source] of mounts.filter(([each]) => !each.startsWith("./"))) {
      mkdirSync(join(directory, "volumes", source), { recursive: true });
      chownSync(join(directory, "volumes", source), SERVICE_ID, SERVICE_ID);
    }
    for (const [source] of mounts.filter(([each]) => each.startsWith("./")))
      writeFileSync(join(directory, "volumes", source), moved(deployed(source)));
    const command = entrypoint ?? [...ofImage("ENTRYPOINT"), ...(args ?? ofImage("CMD"))];
    const env = Object.fromEntries(Object.entries(environment).map(([key, value]) => [key, moved(value)]));
    const child = (hosts.get(name) as Host).spawn(
      command.map((word) => moved(word).replaceAll("$$", "$")),
      { env: { ...env, PATH: `${join(node, "..")}:/usr/bin:/bin` }, cwd: checkout, unprivileged: true },
    );
    child.stderr?.on("data", (text) => output.set(name, (output.get(name) ?? "") + String(text)));
    return child;
  }

  const holdfast = (args: string[], input = "") => collect(start("holdfast", args), input);
  const smbclient = (address: string, commands: string) =>
    (hosts.get("holdfast") as Host).run([
      "smbclient",
      `//${address}/demo`,
      `-Uanna%${PASSWORD}`,
      "-c",
      commands,
    ]);

  it("serve SMB to a user of the cluster, speak TLS, and report the end of a node", async () => {
    outputOf(["certs"], await collect(start("certs")));
    for (const name of NODES) start(`${name}-companion`);
    const [first] = NODES.map((name) => start(name));
    await until("the cluster is healthy", WITHIN_MS, async () => (await holdfast(["status"])).code === 0);
    assert.doesNotMatch((await holdfast(["status"])).stderr, /unauthenticated/);
    const plain = [...ofImage("ENTRYPOINT").slice(1), "status", "--endpoints=10.77.0.1:7401"];
    const { node, checkout } = network as Network;
    assert.notEqual((await (hosts.get("holdfast") as Host).run([node, ...plain], { cwd: checkout })).code, 0);

    outputOf(["passwd"], await holdfast(["users", "passwd", "anna"], `${PASSWORD}\n`));
    await until("anna puts a file", WITHIN_MS, async () => {
      return (await smbclient("10.77.0.1", "put /etc/hosts hosts")).code === 0;
    });
    await until("the companion knows its node", WITHIN_MS, () =>
      output.get("n1-companion")?.includes("n1 is here"),
    );
    await end(first, "SIGKILL");
    await until("the companion has reported", WITHIN_MS, () =>
      /n1 ended: [12] of 2 coordinators know/.test(output.get("n1-companion") ?? ""),
    );
    await until("another node serves the file", WITHIN_MS, async () =>
      (await smbclient("10.77.0.2", "get hosts -")).stdout.includes("localhost"),
    );
  });
});
