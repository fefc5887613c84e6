import assert from "node:assert/strict";
import { Exposure, type ExposureSettings, UNRESTRICTED } from "../../../src/access/exposure.js";
import type { FileNode, ShareRight } from "../../../src/filenode/api.js";
import type { NfsServer } from "../../../src/protocols/nfs/compound.js";
import { ServerConnection } from "../../../src/protocols/nfs/connection.js";
import type { NfsParts } from "../../../src/protocols/nfs/model.js";
import { nfsServer } from "../../../src/protocols/nfs/server.js";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import type { AuditEntry } from "../../../src/runtime/audit.js";
import { memoryLog } from "../../../src/testing/memory-runtime.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import type { ShareFeatures, Vfs } from "../../../src/vfs/api.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet, type TestNode, World } from "../../filenode/world.js";
import { smbServer } from "../smb/world.js";
import type { Callbacks } from "./callbacks.js";
import { Calls, NfsTalker, type Wire } from "./client.js";

export const HOST = "192.0.2.1";
const STEP_MS = 20;

export interface WorldWire extends Wire {
  /** As `call`, but no time passes. */
  send(record: Buffer): Promise<Buffer | null>;
}

/** Three nodes behind one virtual IP, over shares in memory. Time passes only while a client waits. */
export class NfsWorld extends World {
  readonly log = memoryLog();
  /** What the NFS servers themselves have noted. */
  readonly audited: AuditEntry[] = [];
  /** The node that has the virtual IP. */
  serving = "n1";
  clusterUid = "0".repeat(32);
  /** Of the nodes that boot from now on. */
  delegates = true;
  /** The read barrier of all nodes. */
  catchesUp = async () => true;
  /** Whether new connections come from a port below 1024. */
  isPrivileged = true;
  rights: (principal: string, share: string) => ShareRight = () => "write";
  /** Of the share `demo`, at all nodes. */
  storageFaults: (...call: [...Parameters<MemoryFaults>, node: string]) => ReturnType<MemoryFaults> =
    () => {};
  private readonly other = new MemoryShare(() => 1_700_000_000_000);
  private readonly exposures = new Map<string, Exposure>();
  private readonly withModes = new Set<string>();
  private readonly servers = new Map<string, NfsServer>();
  private readonly connections = new Map<string, ServerConnection[]>();

  static async start(version?: number): Promise<NfsWorld> {
    const world = new NfsWorld();
    world.init(version);
    world.coordinator.apply({
      defineShare: { share: { name: "other", continuouslyAvailable: true, leaseMask: 7 } },
    });
    world.export("demo", { nfs: [{ from: "192.0.2.0/24", as: "user:anna" }] });
    for (const name of ["n1", "n2", "n3"]) await world.boot(name);
    return world;
  }

  export(name: string, settings: Omit<ExposureSettings, "name">): void {
    if (settings.modes) this.withModes.add(name);
    this.exposures.set(name, new Exposure({ name, ...settings }));
  }

  async boot(name: string, vfs?: Vfs, features: ShareFeatures = {}): Promise<void> {
    const otherShares = { other: new MemoryVfs(this.other, name) };
    const { node } = await this.start(name, {
      otherShares,
      features,
      ...(vfs && { vfs }),
      faults: (...call) => this.storageFaults(...call, name),
      rights: (...asked) => this.rights(...asked),
    });
    Object.assign(node.core.options, {
      aclMode: (share: string) => (this.withModes.has(share) ? "modes" : "off"),
    });
    this.servers.set(name, nfsServer(this.partsOf(name)));
    this.connections.set(name, []);
  }

  partsOf(name: string): NfsParts {
    const exposureOf = (share: string) => this.exposures.get(share) ?? UNRESTRICTED;
    const audit = { note: (entry: AuditEntry) => void this.audited.push(entry), noteBelow() {} };
    return {
      runtime: { ...this.time.runtime(99), log: this.log, audit },
      node: Object.create(this.nodeOf(name).node, { exposureOf: { value: exposureOf } }) as FileNode,
      shares: () => ["demo", "other"],
      clusterUid: () => this.clusterUid,
      revision: () => this.revision,
      catchesUp: () => this.catchesUp(),
      isSoleWriter: (use, revision) => this.coordinator.state.isSoleWriter(use, revision),
      state: () => this.coordinator.state,
      delegates: this.delegates,
      stateMs: limits.nfsStateMs,
    };
  }

  get revision(): number {
    return this.coordinator.revision;
  }

  nodeOf(name: string): TestNode {
    return this.nodes.get(name) as TestNode;
  }

  smbAt(name: string): SmbServer {
    return smbServer({ name, runtime: this.time.runtime(77), node: this.nodeOf(name).node }, 1);
  }

  /** The node with the virtual IP dies and starts again, and the next one takes the address. */
  async failOver(): Promise<void> {
    const dead = this.serving;
    this.kill(this.nodeOf(dead));
    this.moveAddress();
    await this.boot(dead);
  }

  /** Its former holder lives on. `resets` false: that node does not learn that its connections are gone. */
  moveAddress(resets = true): void {
    if (resets) for (const connection of this.connections.get(this.serving) ?? []) connection.reset();
    this.serving = `n${(Number(this.serving.slice(1)) % 3) + 1}`;
  }

  /** `read`: resolves when the client reads the response. */
  connect(
    address = HOST,
    name = this.serving,
    read?: () => Promise<void> | void,
    callbacks?: Callbacks,
  ): WorldWire {
    const calls = new Calls((call) =>
      callbacks?.serve(call, (reply) => connection.receive(reply.subarray(4))),
    );
    let end = () => {};
    const ended = new Promise<void>((resolve) => (end = resolve));
    const deliver = async (pieces: readonly Uint8Array[]) => {
      if (read) await Promise.race([read(), ended]);
      calls.framer.take(Buffer.concat(pieces));
    };
    const transport = {
      send: (pieces: readonly Uint8Array[], onSent: () => void) => void deliver(pieces).then(onSent),
      setReading() {},
      reset() {
        calls.end();
        end();
      },
    };
    const connection: ServerConnection = new ServerConnection(
      this.servers.get(name) as NfsServer,
      transport,
      address,
      this.revision,
      this.isPrivileged,
    );
    this.connections.get(name)?.push(connection);
    const send = (record: Buffer) => {
      const reply = calls.expect(record);
      connection.receive(record.subarray(4));
      return reply;
    };
    return { send, call: (record) => this.until(send(record)), close: () => connection.reset() };
  }

  talker(host = "host", address = HOST, boot = 1): NfsTalker {
    return new NfsTalker(async () => this.connect(address), host, boot);
  }

  mount(host?: string, address?: string): Promise<NfsTalker> {
    return this.talker(host, address).mount();
  }

  pass(ms: number): void {
    this.time.advance(ms);
    this.coordinator.advance(ms);
  }

  /** Lets time pass until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    for (let ms = 0; ms < 60_000; ms += STEP_MS) {
      await quiet();
      if (isSettled) return promise;
      this.pass(STEP_MS);
    }
    throw new Error("still pending after a minute");
  }

  /** The errors that the servers have logged, which no request may cause. */
  get faults(): unknown[] {
    return this.log.lines.filter(({ level }) => level === "error");
  }
}

/** A fresh world and a mounted client for each test. */
export function useNfs(): { world: NfsWorld; a: NfsTalker } {
  const at = {} as { world: NfsWorld; a: NfsTalker };
  beforeEach(async () => {
    at.world = await NfsWorld.start();
    at.a = await at.world.mount("a");
  });
  afterEach(() => assert.deepEqual(at.world.faults, []));
  return at;
}
