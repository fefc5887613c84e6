import { once } from "node:events";
import { closeSync, constants, fsyncSync, openSync, writeFileSync, writeSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Child, waitFor } from "../processes.js";

const RECORD = Buffer.alloc(512, 1);
const RECORDS = 4_096;
const ACKNOWLEDGMENT = Buffer.alloc(1);
const SELF = fileURLToPath(import.meta.url);

/** A preallocated file that is written in a circle with O_DSYNC, on the calling thread. */
class Journal {
  private readonly fd: number;
  private written = 0;

  constructor(path: string) {
    writeFileSync(path, "");
    this.fd = openSync(path, constants.O_RDWR | constants.O_DSYNC);
    const zeros = openSync(path, "r+");
    for (let i = 0; i < RECORDS; i++) writeSync(zeros, Buffer.alloc(RECORD.length));
    fsyncSync(zeros);
    closeSync(zeros);
  }

  append(): void {
    writeSync(this.fd, RECORD, 0, RECORD.length, (this.written++ % RECORDS) * RECORD.length);
  }

  close(): void {
    closeSync(this.fd);
  }
}

/**
 * The least that a commit by two of three processes costs on this machine: one message and one synchronous write at each, and
 * nothing else. This process is the leader.
 */
export class BareLog {
  private proposed = 0;
  private onCommitted = () => {};

  private constructor(
    private readonly journal: Journal,
    private readonly followers: readonly Child[],
    private readonly links: readonly Socket[],
  ) {
    for (const link of links)
      link.on("data", () => {
        if (link.bytesRead === this.proposed) this.onCommitted();
      });
  }

  static async start(directory: string): Promise<BareLog> {
    const followers = ["second", "third"].map(
      (name) => new Child(`the ${name} bare log`, process.execPath, [SELF, join(directory, `log-${name}`)]),
    );
    const links: Socket[] = [];
    for (const follower of followers) {
      const port = await waitFor("a bare log", [follower], 10_000, async () => follower.tail.trim() || null);
      const link = connect({ host: "127.0.0.1", port: Number(port), noDelay: true });
      await once(link, "connect");
      links.push(link);
    }
    return new BareLog(new Journal(join(directory, "log-first")), followers, links);
  }

  /** One at a time. */
  commit(): Promise<void> {
    this.proposed += 1;
    for (const link of this.links) link.write(RECORD);
    this.journal.append();
    return new Promise((committed) => (this.onCommitted = committed));
  }

  async stop(): Promise<void> {
    for (const link of this.links) link.destroy();
    this.journal.close();
    await Promise.all(this.followers.map((follower) => follower.stop()));
  }
}

/** A follower prints its port. */
function follow(path: string): void {
  const journal = new Journal(path);
  const server = createServer({ noDelay: true }, (link) => {
    let acknowledged = 0;
    link.on("error", () => {});
    link.on("data", () => {
      for (; (acknowledged + 1) * RECORD.length <= link.bytesRead; acknowledged++) {
        journal.append();
        link.write(ACKNOWLEDGMENT);
      }
    });
  });
  server.listen(0, "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
}

if (process.argv[1] === SELF) follow(process.argv[2] ?? "");
