import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { commandsOf } from "../lab/manual.js";
import { missingPrograms } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { isInstalled, outputOf, WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { Compose } from "./compose.js";
import { DEB_PROGRAMS, sharedDeb } from "./deb.js";
import { needRegistry, root, succeed } from "./npm.js";

const NODES = ["n1", "n2", "n3"];
const CONTAINERS = [...NODES.map((name) => `${name}-companion`), ...NODES];

describe("the image of deploy/Dockerfile, as the services of deploy/compose.yaml", function () {
  this.timeout(8 * WITHIN_MS);
  let network: Network | undefined;
  let compose: Compose;
  const addressOf = (name: string) => compose.host(name).address;
  const holdfast = (args: string[], input = "") => compose.run("holdfast", args, input);

  async function untilReady(name: string): Promise<void> {
    const curl = [
      "curl",
      "--silent",
      "--noproxy",
      "*",
      "--fail-with-body",
      `http://${addressOf(name)}:7501/readyz`,
    ];
    await until(`${name} is ready`, WITHIN_MS, () =>
      compose
        .host("holdfast")
        .must(curl)
        .then(() => true),
    );
  }

  const untilSaid = (name: string, words: RegExp) =>
    until(`${name} says ${words}`, WITHIN_MS, async () => {
      assert.match((await compose.logs(name)).stderr, words);
      return true;
    });

  before(async function () {
    const why = missingPrograms({ ...DEB_PROGRAMS, podman: "podman", runc: "runc", curl: "curl" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    await needRegistry(this);
    network = await Network.create();
    compose = await Compose.on(network);
    await compose.build(await sharedDeb());
    outputOf(["certs"], await compose.run("certs"));
    for (const name of CONTAINERS) await compose.up(name);
    for (const name of NODES) await untilReady(name);
    await until("anna has a password", WITHIN_MS, async () => {
      outputOf(["passwd"], await holdfast(["users", "passwd", "anna"], `${PASSWORD}\n`));
      return true;
    });
  });
  after(() => (compose ?? network)?.close());

  it("runs each node and watchdog as a container's first process, with a numeric user and no capability", async () => {
    const format = "--format={{.Config.User}} {{.State.Pid}}";
    for (const line of (await compose.must("inspect", format, ...CONTAINERS)).split("\n")) {
      const [user, pid] = line.split(" ");
      assert.equal(user, "10077:10077");
      const status = readFileSync(compose.host("n1").path(`/proc/${pid}/status`), "utf8");
      for (const field of [/^Uid:(\t10077){4}$/m, /^CapBnd:\t0+$/m, /^Seccomp:\t2$/m, /^NSpid:.*\t1$/m])
        assert.match(status, field);
    }
  });

  it("has a health check that passes, and nodes that require TLS", async () => {
    await until("n2 is healthy", WITHIN_MS, () => compose.must("healthcheck", "run", "n2").then(() => true));
    const plain = ["holdfast", "status", "--timeout=2s", `--endpoints=${addressOf("n2")}:7401`];
    assert.notEqual((await compose.podman(["exec", "n2", ...plain])).code, 0);
  });

  it("keeps an SMB client's handle and lock through a kill and a graceful stop", async () => {
    const program = fileURLToPath(new URL("lock-holder.js", import.meta.url));
    const client = compose.host("holdfast").spawn([process.execPath, program, ...NODES.map(addressOf)]);
    const closed = once(client, "close");
    let errors = "";
    client.stderr?.on("data", (text) => (errors += String(text)));
    client.stdin?.on("error", () => {});
    const responses = createInterface(client.stdout as NodeJS.ReadableStream)[Symbol.asyncIterator]();
    /** Returns the node that serves the client. */
    const write = async (line: string): Promise<string> => {
      client.stdin?.write(`${line}\n`);
      const { value } = await responses.next();
      return NODES.find((name) => addressOf(name) === value) ?? assert.fail(await closed.then(() => errors));
    };

    const killed = await write("first");
    await untilSaid(`${killed}-companion`, /is here/);
    await compose.must("kill", killed);
    await write("after the kill");
    await untilSaid(`${killed}-companion`, /ended: [12] of 2 coordinators know/);
    await compose.must("start", killed);
    for (const name of NODES) await untilReady(name);

    const stopped = await write("after the start");
    // A container that ignores SIGTERM is killed, and ends with 137.
    for (const name of [stopped, `${stopped}-companion`]) await compose.must("stop", "--time=60", name);
    assert.equal(await compose.must("wait", stopped, `${stopped}-companion`), "0\n0");
    const last = await write("after the stop");
    assert.notEqual(last, stopped);

    client.stdin?.end();
    assert.deepEqual(await closed, [0, null], errors);
    assert.equal(
      await compose.must("exec", last, "cat", "/srv/holdfast/demo/locked"),
      "first\nafter the kill\nafter the start\nafter the stop",
    );
  });

  it("writes log and audit lines to standard output", async () => {
    const lines: { msg?: string; user?: string; path?: string }[] = [];
    for (const name of NODES)
      for (const line of (await compose.logs(name)).stdout.trim().split("\n")) lines.push(JSON.parse(line));
    for (const message of ["listening", "stopped"])
      assert.ok(
        lines.some(({ msg }) => msg === message),
        message,
      );
    assert.ok(lines.some(({ user, path }) => user?.includes("anna") && path?.includes("locked")));
  });

  it("runs deploy/coordinators.compose.yaml, in which a program takes a lock and is no operator", async function () {
    if (!isInstalled("docker-compose")) this.skip();
    const file = "coordinators.compose.yaml";
    await succeed(root, "docker-compose", "--file", `deploy/${file}`, "--profile=cli", "config", "--quiet");
    compose = await compose.replaceBy(file);
    outputOf(["certs"], await compose.run("certs"));
    for (const name of [...NODES.map((each) => `${each}-watchdog`), ...NODES]) await compose.up(name);
    for (const name of NODES) await untilReady(name);

    const last = commandsOf("operating/coordinators", "With Compose")[0].split("\n").at(-1) ?? "";
    const [service = "", ...words] = last.replace("docker compose run --rm ", "").split(" ");
    assert.equal(outputOf(words, await compose.run(service, words)), "I hold the lock\n");
    assert.match((await compose.run(service, ["members", "demote", "n3"])).stderr, /is for operators/);
    assert.match(outputOf(["members"], await holdfast(["members"])), /^n3 /m);
    await untilSaid("n1-watchdog", /n1 is here/);
  });
});
