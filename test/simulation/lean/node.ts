import { exposuresOf } from "../../../src/access/exposure.js";
import type { Remounts } from "../../../src/fence/remounts.js";
import type { FileNodeImpl } from "../../../src/filenode/file-node.js";
import type { LeaseKeeper } from "../../../src/filenode/lease/lease-keeper.js";
import { optionsSchema } from "../../../src/node/options.js";
import {
  type CoordinatorRole,
  coordinatorTimes,
  handOver,
  nfsWiring,
  smbWiring,
} from "../../../src/node/wiring.js";
import { nfsProtocol } from "../../../src/protocols/nfs/server.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import type { Log } from "../../../src/runtime/api.js";
import { addressOf, ClusterNode } from "../cluster-world/cluster-node.js";
import { SimListener } from "../cluster-world/sim-socket.js";
import { smbSettings } from "../cluster-world/smb-listener.js";
import { type SimProcess, type Simulation, Violation } from "../../../src/testing/sim/index.js";
import type { JournalDisk } from "../../../src/testing/sim/journal-disk.js";
import type { LeanWorld } from "./world.js";

const OPTIONS = optionsSchema.parse({});
const EXPOSURES = exposuresOf([{ name: "demo", nfs: [{ from: "192.0.2.0/24", as: "user:anna" }] }]);

/** Adds a line to the text of the trace, if somebody reads it. */
export function note(sim: Simulation, text: string): void {
  sim.trace.sink?.(`${(sim.nowUs / 1000).toFixed(3)} ${text}`);
}

function traceLog(world: LeanWorld, node: string): Log {
  const { sim } = world;
  const write = (fields: object, message: string) => {
    if (sim.trace.sink) note(sim, `${node}: ${message} ${JSON.stringify(fields)}`);
    // No fault here puts an older copy of a disk back.
    if (message.includes("lacked committed entries"))
      world.follow(Promise.reject(new Violation("no false report of a lost log", message)));
  };
  const log: Log = { debug: write, info: write, warn: write, error: write, child: () => log };
  return log;
}

/** A node with the default options, the SMB and NFS servers, and a graceful stop. */
export class LeanNode extends ClusterNode {
  declare disk: JournalDisk;
  /** Of the latest process. */
  fileNode: FileNodeImpl | null = null;
  private remounts: Remounts | null = null;
  protected override readonly coordinatorConfig = coordinatorTimes(OPTIONS, true);
  protected override readonly fileNodeOptions = {
    exposures: EXPOSURES,
    aclMode: () => ((this.parts as LeanWorld).settings.hasAcls ? ("on" as const) : ("off" as const)),
  };
  protected override readonly log = traceLog(this.parts as LeanWorld, this.name);
  /** Null while the process starts or stops. */
  private shutDown: (() => Promise<void>) | null = null;

  get serves(): boolean {
    return this.shutDown !== null && (this.lease?.leftMs() ?? 0) > 0;
  }

  private get mounts() {
    return (this.parts as LeanWorld).fences;
  }

  protected override lacksMount(): boolean {
    return Boolean(this.remounts?.cause);
  }

  protected override async serve(
    process: SimProcess,
    role: CoordinatorRole,
    lease: LeaseKeeper,
    fileNode: FileNodeImpl,
  ): Promise<void> {
    this.fileNode = fileNode;
    this.remounts = this.mounts.remountsOf(this, role, lease);
    const [smb, nfs] = [new SimListener(), new SimListener()];
    const protocols = [
      smbProtocol({ ...smbWiring(role, fileNode), ...smbSettings(role.runtime) }, smb),
      nfsProtocol(
        {
          ...nfsWiring(role, fileNode),
          shares: () => ["demo"],
          stateMs: OPTIONS.nfsStateMs,
          delegates: true,
        },
        nfs,
      ),
    ];
    lease.onLost(() => protocols.forEach((protocol) => protocol.abandon?.()));
    this.parts.streams.listen(addressOf(this.id), {
      node: this.name,
      place: this.id,
      process,
      fileNode,
      witness: role.witness,
      smb: (client) => smb.link(client),
      nfs: (client) => nfs.link(client),
    });
    await lease.start();
    for (const protocol of protocols) await protocol.start();
    this.shutDown = async () => {
      const given = await handOver(role, { lease, fileNode, protocols });
      if (given?.length) this.parts.sim.tally.situation("sessions handed over at a graceful stop");
      fileNode.close();
      for (const protocol of protocols) protocol.close();
      role.transfers.stop();
      role.coordinator.stop();
      await role.replica.stop();
    };
  }

  /** SIGTERM. Resolves when the process has ended. */
  async stop(): Promise<void> {
    const { shutDown, process } = this;
    this.shutDown = null;
    await new Promise<void>((resolve, reject) => {
      if (shutDown === null || process === null) return resolve();
      this.parts.sim.after(OPTIONS.stopTimeoutMs * 1000, resolve);
      process.bind(() => void shutDown().then(resolve, reject))();
    });
    if (this.process === process) this.crash(false);
  }

  override crash(powerLost: boolean): void {
    this.shutDown = null;
    // A process ends only when its calls have. A host boots before its storage, and so without a mount.
    if (powerLost) this.mounts.hostOf(this).unmount();
    else this.mounts.hostOf(this).used.resume();
    super.crash(powerLost);
  }

  /** A stopped incarnation does nothing with what is left of its lease. */
  mayActAs(incarnation: number): boolean {
    return this.serves && this.lease?.incarnation === incarnation;
  }
}
