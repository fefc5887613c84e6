import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdir, mkdtemp, readdir, readFile, readlink, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { isRemoved } from "../../../src/wire/paths.js";
import { planted } from "../../mutants/planted.js";
import { SOAK } from "../../soak.js";
import type * as Worlds from "../world.js";
import { quiet, TestClient, type TestNode, World } from "../world.js";
import { FileJournal } from "./journal.js";
import { type Begun, play } from "./play.js";
import { KEPT, type Scenario, scenarios, type Tree, withoutEffect } from "./scenarios.js";

const OWNER = join(dirname(fileURLToPath(import.meta.url)), "owner.js");

/** Runs the owner to its end or its death; answers what it said. */
function runOwner(
  directory: string,
  scenario: number,
  crashAt: string,
): Promise<{ begun: Begun; signal: string | null }> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [OWNER, directory, String(scenario)], {
      env: { ...process.env, HOLDFAST_CRASH_AT: crashAt },
      stdio: ["ignore", "pipe", "pipe"],
    });
    let out = "";
    let err = "";
    child.stdout.on("data", (data: Buffer) => (out += data.toString()));
    child.stderr.on("data", (data: Buffer) => (err += data.toString()));
    child.on("error", reject);
    child.on("close", (code, signal) => {
      const lines = out.split("\n").filter((line) => line !== "");
      if (lines[0] === undefined)
        return reject(new Error(`the owner said nothing (${code ?? signal}): ${err}`));
      resolve({ begun: JSON.parse(lines[0]) as Begun, signal });
    });
  });
}

async function withDirectory<T>(scenario: Scenario, use: (directory: string) => Promise<T>): Promise<T> {
  const dir = await mkdtemp(join(tmpdir(), "holdfast-crash-"));
  try {
    await mkdir(join(dir, "share"));
    for (const [path, content] of Object.entries(scenario.before)) {
      if (content === null) await mkdir(join(dir, "share", path));
      else await writeFile(join(dir, "share", path), content);
    }
    return await use(dir);
  } finally {
    await rm(dir, { recursive: true });
  }
}

async function readTree(root: string, path = "", into: Tree = {}): Promise<Tree> {
  for (const entry of await readdir(join(root, path), { withFileTypes: true })) {
    const child = path === "" ? entry.name : `${path}/${entry.name}`;
    if (child === ".holdfast") {
      const left = (await readdir(join(root, child))).filter((name) => !name.startsWith("canary"));
      for (const name of left)
        if (isRemoved(name))
          into[KEPT] = (into[KEPT] ?? "") + (await readFile(join(root, child, name), "utf8"));
        else into[`.holdfast/${name}`] = "";
    } else if (entry.isSymbolicLink()) into[child] = `-> ${await readlink(join(root, child))}`;
    else if (entry.isDirectory()) {
      into[child] = null;
      await readTree(root, child, into);
    } else into[child] = await readFile(join(root, child), "utf8");
  }
  return into;
}

/** A peer takes over from the log and the share, the client comes back and says it all again. */
async function takeOver(
  directory: string,
  scenario: Scenario,
  begun: Begun,
  Cluster = World,
): Promise<unknown> {
  const journal = new FileJournal(join(directory, "journal"));
  const world = new Cluster(journal);
  for (const record of FileJournal.read(join(directory, "journal"))) world.coordinator.replay(record);
  const vfs = await PosixVfs.open(join(directory, "share"));
  try {
    const successor = await world.start("n2", { vfs });
    world.coordinator.apply({ nodeDown: { node: "n1", incarnation: 1, cause: "killed" } });
    const client = TestClient.make(1);
    client.info = { sessionId: begun.session, resumeToken: Buffer.from(begun.token, "hex") };
    await comeBack(client, successor);
    const response = await replay(client, scenario, begun);
    await checkState(world, successor, scenario);
    return response;
  } finally {
    await quiet();
    await vfs.close();
    journal.close();
  }
}

async function comeBack(client: TestClient, node: TestNode): Promise<void> {
  for (let tries = 0; ; tries++) {
    const response = await client.resume(node);
    if (!response.error) return;
    assert.ok(tries < 50, `not taken up: ${response.error.message}`);
    client.hangUp();
    await quiet();
  }
}

async function replay(client: TestClient, scenario: Scenario, begun: Begun): Promise<unknown> {
  let handle: v1.IHandleId | null = null;
  if (begun.held.handle !== "") {
    const persistent = Buffer.from(begun.held.handle, "hex");
    const open = { handle: { persistent, volatile: 0 } };
    const again = await client.ask({
      reconnect: {
        handleId: persistent,
        createGuid: guid(begun.held.path),
        persistent: true,
      },
    });
    handle = again.open?.handle ?? open.handle;
  }
  for (let tries = 0; ; tries++) {
    const response = await client.ask(scenario.request(handle), { request: begun.request, replay: true });
    if (!response.error) return scenario.answer(response);
    const { code, message } = response.error;
    assert.ok(code === ErrorCode.NOT_READY && tries < 20, `replay: ${ErrorCode[code ?? 0]}: ${message}`);
  }
}

function guid(path: string): Uint8Array {
  const made = new Uint8Array(16).fill(7);
  for (let i = 0; i < path.length; i++) made[i % 16] = ((made[i % 16] ?? 0) * 31 + path.charCodeAt(i)) & 255;
  return made;
}

async function checkState(world: World, node: TestNode, scenario: Scenario): Promise<void> {
  await quiet();
  await node.node.core.swept;
  const { state } = world.coordinator;
  assert.deepEqual([...state.effects()], [], "an effect is still pending");
  assert.deepEqual([...state.pending()], [], "a call is still parked");
  const open = [...state.handles()].filter((handle) => handle.state === 2);
  assert.ok(open.length <= 1, `${open.length} handles are open after ${scenario.name}`);
  assert.equal(node.node.core.writesInKernel, 0);
}

describe("an owner that dies at any step of any operation", function () {
  this.timeout(120_000);
  const only = process.env["SCENARIO"];
  const killedAt = new Set<string>();
  const passed = new Map<string, number>();

  for (const [number, scenario] of scenarios.entries()) {
    if (only !== undefined && !scenario.name.includes(only)) continue;
    it(`${scenario.name}: done exactly once, whatever the point`, async () => {
      const traced = await withDirectory(scenario, async (directory) => {
        const ended = await play(directory, scenario);
        assert.equal(ended.error, undefined);
        assert.deepEqual(ended.answer, scenario.answered, "undisturbed");
        assert.deepEqual(await readTree(join(directory, "share")), scenario.after, "undisturbed");
        return ended.points;
      });
      const all = [...new Set(traced)];
      // Each kill costs a process. CI kills at each point once, and each operation at one more.
      const points = all.filter(
        (point, i) => SOAK || only || !killedAt.has(point) || i === number % all.length,
      );
      for (const point of points) killedAt.add(point);
      passed.set(scenario.name, points.length);
      for (const point of points) {
        await withDirectory(scenario, async (directory) => {
          const { begun, signal } = await runOwner(directory, number, point);
          assert.equal(signal, "SIGKILL", `${point} did not kill`);
          assert.deepEqual(
            await takeOver(directory, scenario, begun),
            scenario.answered,
            `answer after ${point}`,
          );
          assert.deepEqual(await readTree(join(directory, "share")), scenario.after, `tree after ${point}`);
        });
      }
    });
  }

  for (const scenario of withoutEffect) {
    it(`${scenario.name}: answered without a step at which its owner could die`, async () => {
      await withDirectory(scenario, async (directory) => {
        const ended = await play(directory, scenario);
        assert.deepEqual(ended.points, []);
        assert.deepEqual(ended.answer, scenario.answered);
        assert.deepEqual(await readTree(join(directory, "share")), scenario.after);
      });
    });
  }

  after(() => {
    if (process.env["CRASH_REPORT"] === undefined) return;
    let total = 0;
    for (const [name, points] of passed) {
      total += points;
      console.log(`${String(points).padStart(3)}  ${name}`);
    }
    console.log(`${total} crashes of ${passed.size} operations`);
  });

  it("is noticed when nobody resolves what it left", async () => {
    const number = scenarios.findIndex((scenario) =>
      scenario.name.startsWith("open SUPERSEDE of an existing"),
    );
    const scenario = scenarios[number];
    assert.ok(scenario);
    const wrong = await planted<typeof Worlds>("skipResolution", import.meta.resolve("../world.js"));
    await withDirectory(scenario, async (directory) => {
      const { begun } = await runOwner(directory, number, "supersede.temp");
      await assert.rejects(takeOver(directory, scenario, begun, wrong.World));
    });
  });
});
