import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { demoPassword, USERS_FILE } from "../../../src/cli/demo-user.js";
import { localConfig } from "../../../src/cli/local-cluster.js";
import { frameOf, Framer } from "../../../src/protocols/smb/wire/frames.js";
import { SmbTalker } from "../../../src/testing/smb/talker.js";
import { type Response, ask, type Ask } from "../../protocols/webdav/ask.js";
import { servicePath } from "../../service-user.js";
import { freePorts, TestCluster, until } from "../cluster.js";

export const HELD_MS_MAX = 100;
export const WITHIN_MS = 60_000;
const USER = "demo";
const TRIES = 3;
/** A loaded machine must not bring about failovers that nobody has asked for. */
const OPTIONS = { leaseMs: 5_000, leaseMarginMs: 500 };
const WATCH = fileURLToPath(new URL("loop-watch.js", import.meta.url));

/** Three nodes with SMB and WebDAV, whose event loops are watched. */
export class Rig {
  private readonly alive = new Set<string>();
  private readonly ends = new Map<string, Promise<{ stdout: string; stderr: string }>>();
  private readonly sockets = new Set<Socket>();
  /** By node: the holds that were judged already. */
  private readonly judged = new Map<string, number>();

  private constructor(
    readonly cluster: TestCluster,
    private readonly password: string,
    private readonly ports: readonly number[],
  ) {}

  static async create(): Promise<Rig> {
    const cluster = await TestCluster.create();
    const rig = new Rig(cluster, (await demoPassword(cluster.folder)) ?? "", await freePorts(6));
    for (const node of cluster.nodes) {
      const at = (protocol: "smb" | "dav") => `127.0.0.1:${rig.port(node.name, protocol)}`;
      const own = { ...node, smb: at("smb"), dav: at("dav") };
      const users = join(cluster.folder, USERS_FILE);
      writeFileSync(node.config, localConfig(own, cluster.nodes, cluster.share, OPTIONS, users));
      writeFileSync(rig.watchFile(node.name), "");
      cluster.environment.set(node.name, {
        NODE_OPTIONS: `--import=${servicePath(WATCH)}`,
        LOOP_WATCH: rig.watchFile(node.name),
      });
    }
    return rig;
  }

  async start(...names: string[]): Promise<void> {
    for (const name of names.filter((each) => !this.alive.has(each))) {
      this.ends.set(name, this.cluster.startNode(name).ended);
      this.alive.add(name);
    }
    await this.cluster.untilReady(names);
    // Loading the program is no client's doing.
    await this.heldMs();
  }

  async kill(name: string): Promise<void> {
    this.alive.delete(name);
    await this.cluster.kill(name);
  }

  async destroy(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    for (const name of [...this.alive]) await this.kill(name);
    // A request may have made a directory read-only, and then only root could empty it.
    execFileSync("chmod", ["-R", "u+rwX", this.cluster.share]);
    await this.cluster.destroy();
  }

  /**
   * Fails if a node exits during `run`, or has its event loop held. Code that runs for the first time and garbage collection
   * hold it now and then, whatever the input: a hold counts if the same input brings it about again. Answers the longest one.
   */
  async unharmedBy(run: () => Promise<unknown>): Promise<number> {
    const held: number[] = [];
    while (held.length < TRIES) {
      try {
        await run();
      } finally {
        await this.checkAlive();
      }
      const ms = await this.heldMs();
      if (ms < HELD_MS_MAX) return ms;
      held.push(ms);
    }
    assert.fail(`the event loop was held for ${held.join(", ")} ms of CPU`);
  }

  /** For questions to the nodes that run. */
  get admin(): { endpoints: string[]; timeoutMs: number } {
    return { endpoints: [...this.alive].map((name) => this.cluster.node(name).grpc), timeoutMs: WITHIN_MS };
  }

  async caughtUp(name: string): Promise<void> {
    await fetch(`http://${this.cluster.node(name).http}/readyz`).then(
      (response) => response.text(),
      () => "",
    );
  }

  port(name: string, protocol: "smb" | "dav"): number {
    return this.ports[Number(name.slice(1)) - 1 + (protocol === "smb" ? 0 : 3)] ?? assert.fail(name);
  }

  dav(name: string, method: string, path: string, more: Ask = {}): Promise<Response> {
    const url = `http://127.0.0.1:${this.port(name, "dav")}${path}`;
    return ask(method, url, { user: USER, password: this.password, ...more });
  }

  async socket(port: number): Promise<Socket> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    this.sockets.add(socket);
    socket.once("close", () => this.sockets.delete(socket));
    await once(socket, "connect");
    return socket.on("error", () => {});
  }

  /** Without a login. */
  async negotiated(name: string, guid?: Buffer): Promise<SmbTalker> {
    const socket = await this.socket(this.port(name, "smb"));
    const talker = new SmbTalker((bytes) => {
      // What a test sends in one go arrives in one go.
      if (socket.writableCorked === 0) {
        socket.cork();
        process.nextTick(() => socket.uncork());
      }
      socket.write(Buffer.concat([frameOf([bytes]), bytes]));
    }, guid);
    const framer = new Framer((message) => talker.receive(message));
    socket.on("data", (chunk: Buffer) => framer.take(chunk)).on("close", () => talker.end());
    await talker.negotiate();
    return talker;
  }

  /** Connected to the share. `previous`: the session that it had before. */
  smb(name: string, guid = Buffer.alloc(16, 1), previous = 0n): Promise<SmbTalker> {
    return until(`${name} serves SMB`, WITHIN_MS, async () => {
      const talker = await this.negotiated(name, guid);
      assert.equal(await talker.logon(USER, this.password, previous), 0);
      assert.equal((await talker.connectTree()).status, 0);
      return talker;
    });
  }

  private async checkAlive(): Promise<void> {
    for (const name of this.alive) {
      // The second answer comes from a later turn than the watch's look at the first.
      const ask = () =>
        fetch(`http://${this.cluster.node(name).http}/livez`).then((response) => response.text());
      await until(
        `${name} answers`,
        WITHIN_MS,
        () =>
          !this.cluster.isRunning(name) ||
          ask()
            .then(ask)
            .then(() => true),
      );
      if (this.cluster.isRunning(name)) continue;
      const { stdout = "", stderr = "" } = (await this.ends.get(name)) ?? {};
      assert.fail(`${name} has exited: ${stdout.slice(-2_000)}${stderr.slice(-2_000)}`);
    }
  }

  /** The longest hold at any node since the last call. */
  private async heldMs(): Promise<number> {
    await this.checkAlive();
    const fresh = this.cluster.nodes.flatMap(({ name }) => {
      const lines = readFileSync(this.watchFile(name), "utf8").split("\n").slice(0, -1);
      const from = this.judged.get(name) ?? 0;
      this.judged.set(name, lines.length);
      return lines.slice(from).map(Number);
    });
    return Math.max(0, ...fresh);
  }

  private watchFile(name: string): string {
    return join(this.cluster.node(name).data, "loop-watch");
  }
}
