import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { quoted } from "../../src/wire/shell.js";
import { bin, ended, TestCluster, until } from "./cluster.js";
import {
  buildLeaders,
  commandsWith,
  has,
  hasOtherLanguages,
  PYTHON,
  root,
  shellIn,
} from "./leader-programs.js";
import { stepsOf, typeSteps } from "./terminal.js";

const WITHIN_MS = 90_000;
const TURNS = ["go", "python", "script", "second", "last"];
const FOLLOWER_PY = `from holdfast_locks import Locks
for holder in Locks.from_environment().observe("leader"):
    print(holder.value if holder else "nobody", flush=True)`;
const FOLLOWER_GO = `package main
import ("context"; "fmt"; "log"; pb "holdfast/v1")
func main() {
  log.Fatal(Must(FromEnvironment()).Observe(context.Background(), "leader", func(holder *pb.ObserveReply) {
    if holder == nil { fmt.Println("nobody") } else { fmt.Println(holder.Value) }
  }))
}`;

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

  const shell = (script: string) => shellIn(directory, script);

  it("a leader on the module for Python or Go has at most 15 lines", () => {
    for (const language of ["py", "go"]) {
      const text = readFileSync(join(root, `examples/leader.${language}`), "utf8");
      assert.ok(text.trimEnd().split("\n").length <= 15, language);
    }
  });

  it("the leaders and the follower in JavaScript do what the guide prints", async () => {
    const steps = stepsOf(
      readFileSync(join(root, "docs/coding/locks.md"), "utf8").replaceAll(/token: \d+/g, "token: N"),
    );
    assert.ok(steps.length >= 8);
    const holdfast = `${quoted(process.execPath)} ${quoted(bin)}`;
    const env = { HOLDFAST_ENDPOINTS: cluster.endpoints };
    await typeSteps(steps, { cwd: root, env }, (command) =>
      command
        .replace("follower.mjs", "$& > >(sed -u 's/token: [0-9]*/token: N/')")
        // A reader types so slowly that the candidate waits by then.
        .replace(/^npx holdfast transfer .*/, "until $& --dry-run > /dev/null; do sleep 0.2; done; $&")
        .replaceAll("npx holdfast", holdfast)
        .replace(/^node /, `${quoted(process.execPath)} `),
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

  it("leaders in Go, Python and JavaScript take turns, through a killed node, a cut-off holder and a recall", async function () {
    if (!hasOtherLanguages()) this.skip();
    await buildLeaders(directory);
    writeFileSync(join(directory, "examples/follower.go"), FOLLOWER_GO);
    await shell(commandsWith("go build").split("\n").slice(2).join("\n").replaceAll("leader", "follower"));

    const log = join(directory, "leaders");
    const written = () => readFileSync(log, "utf8").split("\n").slice(0, -1);
    const start = (nodes: string, program: string, ...args: string[]): ChildProcess => {
      const isFollower = args.at(-1) === "follower";
      const PYTHONPATH = `${join(directory, "stubs")}:${join(directory, "examples")}`;
      const child = spawn(program, args, {
        stdio: ["ignore", isFollower ? "pipe" : openSync(log, "a"), "pipe"],
        env: { ...process.env, no_proxy: "127.0.0.1", HOLDFAST_ENDPOINTS: nodes, PYTHONPATH },
      });
      undo.push(() => child.kill("SIGKILL"));
      return child;
    };
    const followers = [[join(directory, "follower")], [PYTHON, "-c", FOLLOWER_PY]].map(
      ([program = "", ...args]) => {
        const seen: string[] = [];
        const { stdout } = start(cluster.endpoints, program, ...args, "follower");
        createInterface(stdout ?? assert.fail()).on("line", (line) => seen.push(line));
        return seen;
      },
    );
    const followersSee = (name: string) =>
      until(`the followers see ${name}`, WITHIN_MS, () => followers.every((seen) => seen.at(-1) === name));
    await followersSee("nobody");
    const leads = async (name: string, leader: ChildProcess) => {
      const from = written().length;
      const isBusy = () =>
        written()
          .slice(from)
          .filter((line) => line.startsWith(name)).length > 30;
      await until(`${name} leads`, WITHIN_MS, () => isBusy() || leader.exitCode !== null);
      assert.equal(leader.exitCode, null, `${name} has ended: ${leader.stderr?.read()}`);
      await followersSee(name);
    };
    const waiting = (count: number) =>
      until(`locks shows ${count} waiters`, WITHIN_MS, async () => {
        const [lock] = await cluster.items<{ owner: string; waiters: unknown[] }>("locks");
        return lock?.waiters.length === count ? lock : null;
      });

    const ofGo = await wayTo(cluster);
    undo.push(ofGo.close);
    const go = start(ofGo.nodes, join(directory, "leader"), "go");
    await leads("go", go);
    const python = start(cluster.endpoints, PYTHON, join(directory, "examples/leader.py"), "python");
    const { owner } = await waiting(1);
    await cluster.kill(owner);
    await leads("go", go);
    await waiting(1);
    ofGo.cut();
    const endOfGo = ended(go);
    await leads("python", python);
    const script = start(cluster.endpoints, process.execPath, join(root, "examples/leader.mjs"), "script");
    await waiting(1);
    const endOfPython = ended(python);
    const transfer = await cluster.cli("transfer", "--lock", "leader");
    assert.match(transfer.stdout, /^lock leader has passed from holder \S+ to script\n$/, transfer.stderr);
    await leads("script", script);

    // Python tells of a loss first too.
    const ofPython = await wayTo(cluster);
    undo.push(ofPython.close);
    const second = start(ofPython.nodes, PYTHON, join(directory, "examples/leader.py"), "second");
    await waiting(1);
    script.kill("SIGKILL");
    await leads("second", second);
    const last = start(cluster.endpoints, join(directory, "leader"), "last");
    await waiting(1);
    ofPython.cut();
    await leads("last", last);

    for (const end of [endOfGo, endOfPython]) assert.equal((await end).code, 0);
    for (const seen of followers) assert.deepEqual(seen, ["nobody", ...TURNS]);
    const turns = written()
      .filter((line, i, all) => line !== all[i - 1])
      .map((line) => line.split(" "));
    assert.deepEqual(
      turns.map(([name]) => name),
      TURNS,
    );
    const tokens = turns.map(([, token]) => Number(token));
    assert.deepEqual(
      tokens,
      [...new Set(tokens)].sort((a, b) => a - b),
    );
  });
});
