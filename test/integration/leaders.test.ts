import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ended, TestCluster, until } from "./cluster.js";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const GUIDE = readFileSync(join(root, "docs/coding/protocol.md"), "utf8");
const WITHIN_MS = 90_000;
/** Debian's own, which has its packages. */
const PYTHON = "/usr/bin/python3";

/** The guide's block of commands that has this word. */
function commandsWith(word: string): string {
  const blocks = [...GUIDE.matchAll(/```sh\n(.*?)```/gs)].map(([, block = ""]) => block);
  return blocks.find((block) => block.includes(word)) ?? assert.fail(`the guide has no ${word}`);
}

function has(program: string, ...args: string[]): boolean {
  return spawnSync(program, args).status === 0;
}

/** A host's way to the nodes. Once it is cut, nothing passes and nothing is closed. */
async function wayTo(cluster: TestCluster) {
  const sockets = new Set<Socket>();
  let isCut = false;
  const pass = (from: Socket, to: Socket) => {
    sockets.add(from);
    from.on("data", (data) => isCut || to.write(data)).on("error", () => {});
    from.on("close", () => isCut || to.destroy());
  };
  const servers = cluster.nodes.map(({ grpc }) =>
    createServer((near) => {
      const far = connect(Number(grpc.split(":")[1]), "127.0.0.1");
      pass(near, far);
      pass(far, near);
    }).listen(0, "127.0.0.1"),
  );
  await Promise.all(servers.map((server) => once(server, "listening")));
  return {
    nodes: servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`).join(","),
    cut: () => void (isCut = true),
    close: () => {
      for (const server of servers) server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

describe("named locks in other languages", function () {
  this.timeout(400_000);
  let cluster: TestCluster;
  let directory = "";
  const undo: (() => void)[] = [];

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-leaders-"));
    cluster = await TestCluster.start();
  });
  after(async () => {
    for (const step of undo) step();
    await cluster?.destroy();
    rmSync(directory, { recursive: true, force: true });
  });

  const env = () => ({ ...process.env, HOME: directory, no_proxy: "127.0.0.1", GRPC_GO_RETRY: "on" });
  const shell = (script: string) =>
    promisify(execFile)("sh", ["-ec", script], { cwd: directory, env: env() });

  it("each leader has at most 30 lines", () => {
    for (const language of ["mjs", "py", "go"])
      assert.ok(
        readFileSync(join(root, `examples/leader.${language}`), "utf8").split("\n").length <= 31,
        language,
      );
  });

  it("grpcurl takes, renews and releases a lock as the guide says", async function () {
    if (!has("grpcurl", "-version")) this.skip();
    const lines = commandsWith("grpcurl").replace(
      /127\.0\.0\.1:740(\d)/g,
      (_, n) => cluster.node(`n${n}`).grpc,
    );
    const [take = "", renew = "", release = ""] = lines.split("\n");
    assert.match((await shell(take)).stdout, /"token": "\d+"/);
    assert.equal((await cluster.cli("lock", "--wait", "0", "backup", "--", "true")).code, 124);
    assert.match((await shell(renew)).stdout, /"validMs": 57000/);
    await shell(release);
    await assert.rejects(shell(renew), /NotFound/);
    assert.equal((await cluster.cli("lock", "--wait", "0", "backup", "--", "true")).code, 0);
  });

  it("leaders in Go, Python and JavaScript take turns, through a killed node and cut-off holders", async function () {
    const hasGo = has("go", "version") && existsSync("/usr/share/gocode/src/google.golang.org/grpc");
    if (!hasGo || !has(PYTHON, "-c", "import grpc, grpc_tools")) this.skip();
    for (const name of ["proto", "examples"])
      cpSync(join(root, name), join(directory, name), { recursive: true });
    mkdirSync(join(directory, "stubs"));
    const stubs = [
      "-I",
      "proto",
      "--python_out=stubs",
      "--grpc_python_out=stubs",
      "proto/holdfast/v1/locks.proto",
    ];
    await shell(`${PYTHON} -m grpc_tools.protoc ${stubs.join(" ")}\n${commandsWith("go build")}`);

    const log = join(directory, "leaders");
    const written = () => readFileSync(log, "utf8").split("\n").slice(0, -1);
    const start = (nodes: string, program: string, ...args: string[]): ChildProcess => {
      const child = spawn(program, args, {
        stdio: ["ignore", openSync(log, "a"), "pipe"],
        env: { ...env(), NODES: nodes, PYTHONPATH: join(directory, "stubs") },
      });
      undo.push(() => child.kill("SIGKILL"));
      return child;
    };
    const leads = async (name: string, leader: ChildProcess) => {
      const from = written().length;
      const isBusy = () =>
        written()
          .slice(from)
          .filter((line) => line.startsWith(name)).length > 30;
      await until(`${name} leads`, WITHIN_MS, () => isBusy() || leader.exitCode !== null);
      assert.equal(leader.exitCode, null, `${name} has ended: ${leader.stderr?.read()}`);
    };
    const waiting = (count: number) =>
      until(`locks shows ${count} waiters`, WITHIN_MS, async () => {
        const [lock] = await cluster.items<{ owner: string; waiters: unknown[] }>("locks");
        return lock?.waiters.length === count ? lock : null;
      });

    const [ofGo, ofPython] = [await wayTo(cluster), await wayTo(cluster)];
    undo.push(ofGo.close, ofPython.close);
    const go = start(ofGo.nodes, join(directory, "leader"), "go");
    await leads("go", go);
    const python = start(ofPython.nodes, PYTHON, join(root, "examples/leader.py"), "python");
    const { owner } = await waiting(1);
    await cluster.kill(owner);
    await leads("go", go);
    await waiting(1);
    ofGo.cut();
    const endOfGo = ended(go);
    await leads("python", python);
    const script = start(cluster.endpoints, process.execPath, join(root, "examples/leader.mjs"), "script");
    await waiting(1);
    ofPython.cut();
    const endOfPython = ended(python);
    await leads("script", script);

    for (const end of [endOfGo, endOfPython]) assert.notEqual((await end).code, 0);
    const turns = written()
      .filter((line, i, all) => line !== all[i - 1])
      .map((line) => line.split(" "));
    assert.deepEqual(
      turns.map(([name]) => name),
      ["go", "python", "script"],
    );
    const tokens = turns.map(([, token]) => Number(token));
    assert.deepEqual(
      tokens,
      [...new Set(tokens)].sort((a, b) => a - b),
    );
  });
});
