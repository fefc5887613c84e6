import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { freePorts } from "../../test/integration/cluster.js";
import { OneNode } from "../../test/node/shares/one-node.js";

/** In the order in which a file meets them. A create includes a write and a close, a read an open and a close, a lock an unlock. */
export const OPERATIONS = [
  "NFS create",
  "NFS read",
  "NFS rename",
  "NFS delete",
  "NFS lock",
  "SMB create",
  "SMB read",
  "SMB rename",
  "SMB delete",
] as const;
export type Operation = (typeof OPERATIONS)[number];

export interface Ports {
  readonly nfs: number;
  readonly smb: number;
}

export interface Batch {
  readonly operation: Operation;
  readonly first: number;
  readonly files: number;
}

/** Is called with an operation, and with the function that has the clients run it on the next files. */
export type Around = (operation: Operation, run: (files: number) => Promise<unknown>) => Promise<unknown>;

/** A cluster of one node in this thread, with a directory as its share, and its clients in another thread. */
export class BudgetNode {
  private files = 0;

  private constructor(
    private readonly node: OneNode,
    private readonly clients: Worker,
    readonly share: string,
    /** The id that the kernel gives to the clients' thread. */
    readonly clientThread: string,
  ) {}

  static async start(): Promise<BudgetNode> {
    const node = new OneNode();
    try {
      const [nfs = 0] = await freePorts(1);
      const path = node.mkdir("demo");
      const share = { name: "demo", path, nfs: [{ from: "127.0.0.1/32", as: "user:anna" }] };
      await node.start([share], { nfs: { listen: `127.0.0.1:${nfs}` } });
      const workerData: Ports = { nfs, smb: node.ports.smb };
      const clients = new Worker(new URL("clients.js", import.meta.url), { workerData, execArgv: [] });
      const [thread] = (await once(clients, "message")) as [string];
      return new BudgetNode(node, clients, path, thread);
    } catch (error) {
      await node.stop();
      throw error;
    }
  }

  /** Takes new files through all operations. `around` has to run each on the same number of files. */
  async pass(around: Around): Promise<void> {
    let next = this.files;
    for (const operation of OPERATIONS) {
      next = this.files;
      await around(operation, (files) => {
        // Not the method of the instance, whose calls are counted as trips.
        post.call(this.clients, { operation, first: next, files } satisfies Batch);
        next += files;
        return once(this.clients, "message");
      });
    }
    this.files = next;
  }

  async stop(): Promise<void> {
    await this.clients.terminate();
    await this.node.stop();
  }
}

// oxlint-disable-next-line typescript/unbound-method
const post = Worker.prototype.postMessage;
