import assert from "node:assert/strict";
import { type AddressInfo, createServer, type Server } from "node:net";
import type { NodeLease } from "../../../src/filenode/api.js";
import { createFileNode, type FileNodeImpl } from "../../../src/filenode/file-node.js";
import { DELEGATE_AFTER } from "../../../src/filenode/options.js";
import type { Protocol } from "../../../src/protocols/api.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import { GuessGuard } from "../../../src/auth/users/guess-guard.js";
import { ntHash } from "../../../src/auth/users/passwords.js";
import type { User } from "../../../src/auth/users/users.js";
import type { Log, Runtime } from "../../../src/runtime/api.js";
import { realClock, realRandom, realScheduler } from "../../../src/runtime/index.js";
import { nullLog, nullMeter } from "../../../src/runtime/null.js";
import { createStateMachine, NEWEST_LEVEL } from "../../../src/state/index.js";
import { LocalCoordinator } from "../../filenode/local-coordinator.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { PASSWORD } from "./client.js";
import { withSlowCommits } from "./slow-commits.js";
import type { ShareFeatures, Vfs } from "../../../src/vfs/api.js";

const TICK_MS = 20;

/** Somebody who may log on with `PASSWORD`. */
export function userNamed(spelling: string): User | null {
  const name = spelling.toLowerCase();
  if (!["anna", "ben", "weiß", "ștefan", "ışık"].includes(name)) return null;
  return { name, principal: `user:${name}`, ntHash: ntHash(PASSWORD), password: null, tokens: [] };
}

class Lease implements NodeLease {
  held = true;
  private readonly listeners = new Set<() => void>();
  constructor(readonly incarnation: number) {}
  leftMs(): number {
    return this.held ? 1_000 : 0;
  }
  onLost(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

interface Served {
  readonly lease: Lease;
  readonly node: FileNodeImpl;
  readonly protocol: Protocol;
  readonly server: Server;
  readonly port: number;
}

/** Nodes in this process with one log and one share in memory, which real SMB clients reach on loopback. */
export class LoopbackNodes {
  readonly coordinator = new LocalCoordinator(createStateMachine());
  readonly files = new MemoryShare(() => Date.now());
  private readonly served = new Map<string, Served>();
  private readonly clock: NodeJS.Timeout;
  private incarnation = 0;
  /** How long each commit takes. */
  commitMs = 0;
  /** In place of the share in memory. */
  onDisk: { readonly vfs: Vfs; readonly features: ShareFeatures } | null = null;

  constructor(
    private readonly share: { readonly continuouslyAvailable: boolean; readonly scaleOut?: boolean },
    private readonly log: Log = nullLog,
  ) {
    const shares = [{ name: "demo", handleTimeoutMs: 60_000, leaseMask: 7, ...share }];
    this.must({
      initCluster: { clusterId: "test", formatVersion: 1, shares, members: [{ raftId: 1, name: "n1" }] },
    });
    this.must({ raiseLevel: { level: NEWEST_LEVEL, clusterUid: "0".repeat(32) } });
    let last = Date.now();
    this.clock = setInterval(() => {
      const now = Date.now();
      this.coordinator.advance(now - last);
      last = now;
    }, TICK_MS);
  }

  private must(command: Parameters<LocalCoordinator["apply"]>[0]): void {
    const { error } = this.coordinator.apply(command);
    assert.equal(error ?? null, null, error?.message ?? "");
  }

  /** Starts a node; answers its port. `port`: of one that is gone. */
  async start(name: string, port = 0): Promise<number> {
    const lease = new Lease(++this.incarnation);
    this.must({
      registerNode: {
        node: { name, incarnation: lease.incarnation, grpcAddress: `${name}:1`, shares: ["demo"] },
      },
    });
    const log = this.log.child({ node: name });
    const runtime: Runtime = {
      clock: realClock,
      random: realRandom,
      scheduler: realScheduler,
      log,
      meter: nullMeter,
    };
    const node = createFileNode({
      node: name,
      runtime,
      coordinator: withSlowCommits(this.coordinator.client(), realScheduler, () => this.commitMs),
      lockAgainst: (io) => this.coordinator.state.lockAgainst(io),
      isUntouched: (handle, revision) => this.coordinator.state.isUntouched(handle, revision),
      cluster: () => this.coordinator.state.cluster(),
      lease,
      shares: new Map([["demo", this.onDisk?.vfs ?? new MemoryVfs(this.files, name)]]),
      features: () => this.onDisk?.features,
      delegateAfter: DELEGATE_AFTER,
    });
    await node.start();
    const server = createServer({ noDelay: true });
    const protocol = smbProtocol(
      {
        name,
        runtime,
        node,
        users: { find: userNamed },
        guard: new GuessGuard(runtime),
        shares: () => [{ name: "demo", ...this.share }],
        encrypt: false,
      },
      {
        listen: async (onConnection) => {
          server.on("connection", onConnection);
          await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
        },
        close: () => void server.close(),
      },
    );
    await protocol.start();
    const bound = (server.address() as AddressInfo).port;
    this.served.set(name, { lease, node, protocol, server, port: bound });
    return bound;
  }

  /** The node's process is gone, and the cluster has noticed. Its port is free. */
  async kill(name: string): Promise<void> {
    const served = this.served.get(name);
    if (served === undefined) throw new Error(`${name} does not run`);
    served.lease.held = false;
    const closed = new Promise((resolve) => served.server.close(resolve));
    served.protocol.close();
    await closed;
    this.must({ nodeDown: { node: name, incarnation: served.lease.incarnation, cause: "test" } });
    this.served.delete(name);
  }

  close(): void {
    clearInterval(this.clock);
    for (const { protocol, server } of this.served.values()) {
      server.close();
      protocol.close();
    }
  }
}
