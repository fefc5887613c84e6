import type { MountPoint, StorageClient } from "../../../src/fence/remounts.js";
import { Violation } from "../../../src/testing/sim/index.js";
import { fileError } from "../../../src/vfs/posix-errors.js";

/** One mount, as the storage knows it. Until it is evicted, writes that it has sent may land, also after its daemon has ended. */
export class SimClient {
  isEvicted = false;
  hasEnded = false;
  /** A node has sent its clients' calls through it. */
  wasUsed = false;
  private waiting: (() => void)[] | null = null;

  constructor(readonly identity: string) {}

  get isBroken(): boolean {
    return this.isEvicted || this.hasEnded;
  }

  async call(): Promise<void> {
    const { waiting } = this;
    if (waiting !== null) await new Promise<void>((go) => waiting.push(go));
    if (!this.isBroken) return;
    const code = this.hasEnded ? "ENOTCONN" : "ESHUTDOWN";
    throw fileError(Object.assign(new Error(code), { code }), "the mount");
  }

  hang(): void {
    this.waiting ??= [];
  }

  resume(): void {
    for (const go of this.waiting ?? []) go();
    this.waiting = null;
  }

  end(): void {
    this.hasEnded = true;
    this.resume();
  }
}

/** What a host keeps when its node's process ends: its mounts so far, and the node's record of them. */
export class HostMount {
  readonly all: SimClient[] = [];
  mounted: SimClient | null;
  /** The mount on which the node has opened its share. */
  used: SimClient;
  stored: readonly StorageClient[];

  constructor(private readonly name: string) {
    this.mounted = this.used = this.newClient();
    this.used.wasUsed = true;
    this.stored = [{ identity: this.used.identity, mountId: "the mount" }];
  }

  unmount(): void {
    this.mounted?.end();
    this.mounted = null;
  }

  /** For one process. `later` runs a step of the root unit, and `fail` ends the run. All mounts get the same id, as they may in Linux. */
  point(later: (step: () => void) => Promise<void>, fail: (violation: Violation) => void): MountPoint {
    const stored = () => this.stored;
    return {
      path: "/srv/holdfast",
      get clients() {
        return stored();
      },
      setClients: async (clients) => void (this.stored = clients),
      mountId: async () => this.mounted && "the mount",
      hasEnded: async () => this.mounted?.hasEnded ?? false,
      remount: () => {
        const old = this.all.find(({ wasUsed, isEvicted }) => wasUsed && !isEvicted);
        if (old) fail(new Violation("no old write can land", `${old.identity} is replaced, and not evicted`));
        this.unmount();
        return later(() => (this.mounted ??= this.newClient()));
      },
    };
  }

  private newClient(): SimClient {
    const client = new SimClient(`client ${this.all.length} of ${this.name}`);
    this.all.push(client);
    return client;
  }
}
