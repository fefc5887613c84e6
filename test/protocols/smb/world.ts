import type { ShareRight } from "../../../src/filenode/api.js";
import type { MemoryFaults } from "../../../src/testing/memory/memory-vfs.js";
import { Clients, DisconnectedOpens, type SmbServer } from "../../../src/protocols/smb/model.js";
import { GuessGuard } from "../../../src/auth/users/guess-guard.js";
import { RejectionLog } from "../../../src/auth/users/rejection-log.js";
import { memoryLog } from "../../../src/testing/memory-runtime.js";
import { quiet, type TestNode, World } from "../../filenode/world.js";
import { SmbClient } from "./client.js";
import { userNamed } from "./loopback.js";
import { withSlowCommits } from "./slow-commits.js";

/** What an SMB connection needs of a node that serves `demo`. `number` tells the servers of one test apart. */
export function smbServer(at: Pick<SmbServer, "name" | "runtime" | "node">, number: number): SmbServer {
  return {
    ...at,
    users: { find: userNamed },
    guard: new GuessGuard(at.runtime),
    shares: () => [{ name: "demo", continuouslyAvailable: true }],
    encrypt: false,
    guid: Buffer.alloc(16, number),
    clients: new Clients(),
    disconnectedOpens: new DisconnectedOpens(),
    rejections: new RejectionLog(at.runtime),
    draining: false,
  };
}

/** Nodes over one share in memory, with time that only tests move, and SMB clients without sockets. */
export class SmbWorld extends World {
  readonly log = memoryLog();
  private readonly servers = new Map<string, SmbServer>();
  /** How long the next commit takes. */
  commitMsOf: () => number = () => 0;

  faults: MemoryFaults = () => {};

  set commitMs(ms: number) {
    this.commitMsOf = () => ms;
  }

  /** Lets time pass until the promise has settled. */
  async until<T>(promise: Promise<T>, stepMs = 5): Promise<T> {
    let settled = false;
    void Promise.allSettled([promise]).then(() => (settled = true));
    for (let ms = 0; ms < 60_000; ms += stepMs) {
      await quiet();
      if (settled) return promise;
      this.time.advance(stepMs);
    }
    throw new Error("still pending after a minute");
  }

  async server(name = "n1", rights?: (principal: string) => ShareRight): Promise<SmbServer> {
    if (this.servers.size === 0) this.init();
    const { scheduler } = this.time.runtime(0);
    const coordinator = withSlowCommits(this.coordinator.client(), scheduler, () => this.commitMsOf());
    const { node } = await this.start(name, {
      coordinator,
      faults: (...operation) => this.faults(...operation),
      ...(rights ? { rights } : {}),
    });
    const runtime = { ...this.time.runtime(77 + this.servers.size), log: this.log };
    const server = smbServer({ name, runtime, node }, this.servers.size);
    this.servers.set(name, server);
    return server;
  }

  /** The node is gone with its connections. */
  lose(name: string): void {
    this.servers.delete(name);
    this.kill(this.nodes.get(name) as TestNode);
  }
}

export async function client(server: SmbServer, user = "anna", guid = 1): Promise<SmbClient> {
  return new SmbClient(server, Buffer.alloc(16, guid)).ready(user);
}
