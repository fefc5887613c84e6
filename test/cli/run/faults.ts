/** What happens to the server that has a key. Each fault ends when the group is whole again. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import type { TestCluster } from "../../integration/cluster.js";
import { until } from "../../until.js";
import { isStopped, type RunGroup, type RunServer, WITHIN_MS } from "./group.js";

export interface Scene {
  readonly cluster: TestCluster;
  readonly group: RunGroup;
  readonly id: string;
  readonly owner: RunServer;
  /** Resolves when the clients have been served again. */
  readonly served: () => Promise<void>;
}

const moved = ({ group, id, owner }: Scene) =>
  until("the key moves", WITHIN_MS, async () => (await group.ownerOf(id)) !== owner, 50);

async function transfer({ cluster, group, id }: Scene, to: RunServer): Promise<void> {
  const { code, stderr } = await cluster.cli(
    "transfer",
    "--key",
    `${group.plan.name}/${id}`,
    "--to",
    to.name,
  );
  assert.equal(code, 0, stderr);
  assert.equal(/note: this restarts the app/.test(stderr), !group.plan.flags.includes("--release"), stderr);
}

async function endsWith(server: RunServer, code: number, line: RegExp): Promise<void> {
  assert.equal(await server.ended(), code, server.output);
  await server.says(line);
}

export const FAULTS = {
  "kill -9 of the app": async ({ owner }) => {
    owner.signalApp("SIGKILL");
    await endsWith(owner, 137, /has ended by SIGKILL/);
  },
  "SIGTERM to the app": async ({ owner }) => {
    owner.signalApp("SIGTERM");
    await owner.ended();
  },
  "kill -9 of the command": ({ owner }) => owner.kill(),
  "a hung app": async ({ owner }) => {
    owner.signalApp("SIGSTOP");
    await endsWith(owner, 1, /has responded to nothing for/);
  },
  "a stopped command": async (scene) => {
    const app = scene.owner.app ?? assert.fail("there is no app");
    scene.owner.signal("SIGSTOP");
    await moved(scene);
    assert.ok(isStopped(app), "the key has moved, and the app is not frozen");
    await scene.served();
    scene.owner.signal("SIGCONT");
    await endsWith(scene.owner, 4, /declared this server down, so sh was killed/);
  },
  "a transfer there and back": async (scene) => {
    await transfer(scene, scene.group.peerOf(scene.owner));
    await scene.served();
    await transfer(scene, scene.owner);
  },
  "a partition": async (scene) => {
    const { cluster, owner } = scene;
    const app = owner.app ?? assert.fail("there is no app");
    writeFileSync(owner.cutFile, cluster.nodes.map(({ grpc }) => grpc.split(":")[1]).join(" "));
    await moved(scene);
    assert.ok(isStopped(app), "the key has moved, and the app is not frozen");
    await scene.served();
    rmSync(owner.cutFile);
    await endsWith(owner, 4, /declared this server down/);
  },
  "a rolling restart": async ({ group, owner, served }) => {
    for (const server of [owner, group.peerOf(owner)]) {
      server.signal("SIGTERM");
      await server.ended();
      await server.start();
      await served();
    }
  },
  "an outage of the coordinators": async ({ cluster, owner, served }) => {
    const app = owner.app ?? assert.fail("there is no app");
    for (const { name } of cluster.nodes) cluster.signal(name, "SIGSTOP");
    try {
      await until("the app is frozen", WITHIN_MS, () => isStopped(app));
      // By then the library has given up its objects too.
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    } finally {
      for (const { name } of cluster.nodes) cluster.signal(name, "SIGCONT");
    }
    await served();
    assert.equal(owner.app?.pid, app.pid, `the app has lost its memory: ${owner.output}`);
  },
} satisfies Record<string, (scene: Scene) => Promise<unknown>>;

export type Fault = keyof typeof FAULTS;
