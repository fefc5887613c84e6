import assert from "node:assert/strict";
import { connect, type Session } from "../../../src/client/index.js";
import type { Deployment } from "../../lab/deployment.js";
import type { Host } from "../../lab/host.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { contentOf } from "../coherence.js";
import { grpcOf } from "../failures.js";

const SHARES = ["demo", "archive"];

/**
 * Users who save new files. A host that was the last to use a directory has its capabilities at the MDS, which no client that
 * only writes to its own open file would notice.
 */
export class NewFiles {
  /** Those of the latest round, each with the host that has used it alone. */
  private directories: { readonly path: string; readonly host: Host }[] = [];
  /** Each has its own name as content. */
  private readonly files: string[] = [];
  private serial = 0;

  constructor(private readonly site: Deployment) {}

  /** Each host saves a file in a directory of its own in each share. */
  async inNewDirectories(hosts: readonly Host[]): Promise<void> {
    this.directories = hosts.flatMap((host) =>
      SHARES.map((share) => ({ path: `${share}:/directory-${++this.serial}`, host })),
    );
    await this.atEach(hosts, async (session, host) => {
      for (const { path } of this.directories.filter((each) => each.host === host)) {
        await session.mkdir(path);
        await this.save(session, path);
      }
    });
  }

  /** Each host saves a file in the directories of all others. Resolves with the time that this took. */
  async inOthersDirectories(hosts: readonly Host[]): Promise<number> {
    const beganMs = performance.now();
    await this.atEach(hosts, async (session, host) => {
      for (const { path } of this.directories.filter((each) => each.host !== host))
        await this.save(session, path);
    });
    return performance.now() - beganMs;
  }

  async assertStand(host: Host): Promise<void> {
    await this.atEach([host], async (session) => {
      for (const file of this.files) assert.equal(String(await contentOf(session, file)), file);
    });
  }

  private async save(session: Session, directory: string): Promise<void> {
    const file = `${directory}/file-${++this.serial}`;
    const handle = await session.open(file, { disposition: "create" });
    await handle.write(0, Buffer.from(file));
    await handle.close();
    this.files.push(file);
  }

  private async atEach(hosts: readonly Host[], act: (session: Session, host: Host) => Promise<void>) {
    const at = async (host: Host) => {
      const session = await connect({ nodes: [grpcOf(host)], tls: this.site.tls, deadlineMs: WITHIN_MS });
      await act(session, host);
      await session.close();
    };
    await Promise.all(hosts.map(at));
  }
}
