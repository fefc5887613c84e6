import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { AclMode } from "../../../src/filenode/api.js";
import type { AuditEntry } from "../../../src/runtime/audit.js";
import type { ShareFeatures, Vfs } from "../../../src/vfs/api.js";
import { createFileNode, type FileNodeImpl } from "../../../src/filenode/file-node.js";
import { openShare } from "../../../src/vfs/open-share.js";
import { layered } from "../../filenode/layered.js";
import { clusterView } from "../../../src/node/dav.js";
import type { Protocol } from "../../../src/protocols/api.js";
import { GuessGuard } from "../../../src/auth/users/guess-guard.js";
import { hashPassword } from "../../../src/auth/users/passwords.js";
import { withAccount } from "../../../src/auth/users/users-file.js";
import { Users } from "../../../src/auth/users/users.js";
import { type DavParts, webdavProtocol } from "../../../src/protocols/webdav/server.js";
import { realClock, realRandom, realScheduler, type Runtime } from "../../../src/runtime/index.js";
import { createStateMachine, NEWEST_LEVEL } from "../../../src/state/index.js";
import { LocalCoordinator } from "../../filenode/local-coordinator.js";
import { memoryLog, memoryMeter } from "../../../src/testing/memory-runtime.js";
import { TestLease } from "../../filenode/world.js";
import { Certificate } from "../../../src/protocols/webdav/certificate.js";

export const PASSWORD = "right";

/** A node of the world, with WebDAV on a port of loopback. */
export interface DavNode {
  readonly name: string;
  readonly url: string;
  readonly lease: TestLease;
  readonly node: FileNodeImpl;
  readonly protocol: Protocol;
  readonly listener: Server;
}

/** What a test may want otherwise. */
export interface DavOptions
  extends Pick<DavParts, "pathPrefix" | "trustedProxies" | "corsOrigins" | "silenceMs" | "forwarding"> {
  /** In place of demo. */
  readonly shareName?: string;
  /** True without it. */
  readonly continuouslyAvailable?: boolean;
  readonly features?: ShareFeatures;
  readonly aclMode?: AclMode;
  /** Further shares, in directories of these names beside the first. Nobody may write to one that is called archive. */
  readonly otherShares?: readonly string[];
  /** The files of a node that serves HTTPS. */
  readonly tlsOf?: (node: string) => ConstructorParameters<typeof Certificate>[0];
  /** Stands between each node and the directory. */
  readonly storage?: (vfs: Vfs) => Vfs;
}

/** Nodes with WebDAV over one state and one real directory, in this process. Users are anna and ben. */
export class DavWorld {
  readonly log = memoryLog();
  readonly coordinator = new LocalCoordinator(createStateMachine());
  readonly folder = mkdtempSync(join(tmpdir(), "holdfast-dav-"));
  readonly share = join(this.folder, "share");
  readonly runtime: Runtime = {
    clock: {
      monotonicMs: () => realClock.monotonicMs() + this.skippedMs,
      wallMs: () => realClock.wallMs() + this.skippedMs,
    },
    random: realRandom,
    scheduler: {
      after: (delayMs, run) => {
        const timer = { atMs: this.runtime.clock.monotonicMs() + delayMs, run };
        const real = realScheduler.after(delayMs, () => this.fire(timer));
        this.timers.add(timer);
        return {
          cancel: () => {
            real.cancel();
            this.timers.delete(timer);
          },
        };
      },
      soon: (run) => realScheduler.soon(run),
    },
    log: this.log,
    meter: memoryMeter(),
    audit: { note: (entry) => void this.audited.push(entry) },
  };
  readonly audited: AuditEntry[] = [];
  readonly nodes: DavNode[] = [];
  private users: Users | undefined;
  private incarnation = 0;
  private skippedMs = 0;
  private readonly timers = new Set<{ readonly atMs: number; readonly run: () => void }>();

  private constructor(private readonly options: DavOptions) {}

  private get shareName(): string {
    return this.options.shareName ?? "demo";
  }

  private get shareNames(): string[] {
    return [this.shareName, ...(this.options.otherShares ?? [])];
  }

  /** Leaves out some time: whatever waits for its end goes on at once. */
  skip(ms: number): void {
    this.skippedMs += ms;
    const now = this.runtime.clock.monotonicMs();
    for (const timer of [...this.timers]) if (timer.atMs <= now) this.fire(timer);
  }

  private fire(timer: { readonly run: () => void }): void {
    if (this.timers.delete(timer as never)) timer.run();
  }

  static start(...names: string[]): Promise<DavWorld> {
    return DavWorld.startWith({}, ...names);
  }

  static async startWith(options: DavOptions, ...names: string[]): Promise<DavWorld> {
    const world = new DavWorld(options);
    mkdirSync(world.share);
    for (const name of options.otherShares ?? []) mkdirSync(join(world.folder, name));
    const password = await hashPassword(PASSWORD, new Uint8Array(16));
    const people = ["anna", "ben"].reduce(
      (text, name) => withAccount(text, { name, ntHash: null, password }),
      "",
    );
    writeFileSync(join(world.folder, "users"), people, { mode: 0o600 });
    world.users = await Users.open(join(world.folder, "users"), world.runtime);
    world.must({
      initCluster: {
        clusterId: "test",
        formatVersion: 1,
        members: [{ raftId: 1, name: "n1", incarnation: 1 }],
        shares: world.shareNames.map((name) => ({
          name,
          continuouslyAvailable: options.continuouslyAvailable ?? true,
          handleTimeoutMs: 60_000,
          leaseMask: 7,
        })),
      },
    });
    world.must({ raiseLevel: { level: NEWEST_LEVEL, clusterUid: "0".repeat(32) } });
    for (const name of names) await world.startNode(name);
    return world;
  }

  async startNode(name: string): Promise<DavNode> {
    const listener = createServer();
    await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
    const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
    const incarnation = ++this.incarnation;
    this.must({
      registerNode: {
        node: {
          name,
          incarnation,
          grpcAddress: `${name}:1`,
          shares: this.shareNames,
          labels: { webdav: address },
        },
      },
    });
    const lease = new TestLease(incarnation);
    const shares = new Map<string, Vfs>();
    for (const share of this.shareNames) {
      const path = share === this.shareName ? this.share : join(this.folder, share);
      const vfs = await openShare({ path, ...this.options.features }, realRandom, (error) =>
        assert.fail(error),
      );
      shares.set(share, layered(vfs, this.options.storage ?? ((plain) => plain)));
    }
    const coordinator = this.coordinator.client();
    const node = createFileNode({
      features: () => this.options.features,
      aclMode: () => this.options.aclMode ?? "off",
      rights: this.options.otherShares && ((_, share) => (share === "archive" ? "read" : "write")),
      node: name,
      runtime: this.runtime,
      coordinator,
      lockAgainst: (io) => this.coordinator.state.lockAgainst(io),
      isUntouched: (handle, revision) => this.coordinator.state.isUntouched(handle, revision),
      cluster: () => this.coordinator.state.cluster(),
      lease,
      shares,
    });
    await node.start();
    const { state } = this.coordinator;
    const replica = {
      state,
      readBarrier: async () => 0,
      onEvents: (
        listen: Parameters<Parameters<typeof coordinator.watch>[1]["onEvents"]>[0] extends infer E
          ? (events: E, revision: number) => void
          : never,
      ) => coordinator.watch(name, { onEvents: (events) => listen(events, 0), onResync: () => {} }),
      onResync: () => () => {},
    };
    const tls = this.options.tlsOf?.(name);
    const protocol = webdavProtocol(
      {
        ...this.options,
        node,
        lease,
        runtime: this.runtime,
        users: this.users as Users,
        guard: new GuessGuard(this.runtime),
        view: clusterView(name, replica, realClock),
        certificate: tls ? new Certificate(tls, this.runtime) : null,
      },
      {
        listen: async (onConnection) => void listener.on("connection", onConnection),
        close: () => void listener.close(),
      },
    );
    await protocol.start();
    const made = { name, url: `${tls ? "https" : "http"}://${address}`, lease, node, protocol, listener };
    this.nodes.push(made);
    return made;
  }

  /** A node's process is gone, and the cluster learns of it. */
  kill(node: DavNode): void {
    this.end(node);
    this.notice(node);
  }

  /** A node's process is gone. */
  end(node: DavNode): void {
    node.lease.held = false;
    node.listener.close();
    node.protocol.close();
  }

  /** The cluster learns that it is. */
  notice(node: DavNode): void {
    this.must({
      nodeDown: { node: node.name, incarnation: node.lease.incarnation, cause: "test" },
    });
  }

  async destroy(): Promise<void> {
    for (const node of this.nodes) {
      node.listener.close();
      node.protocol.close();
      await node.node.endCalls();
      node.node.close();
    }
    this.users?.close();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private must(command: Parameters<LocalCoordinator["apply"]>[0]): void {
    const { error } = this.coordinator.apply(command);
    assert.equal(error ?? null, null, JSON.stringify(error));
  }
}
