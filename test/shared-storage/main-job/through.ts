import assert from "node:assert/strict";
import { connect, type Session } from "../../../src/client/index.js";
import type { ClientTls } from "../../../src/client/connection/options.js";
import type { Lab } from "../../lab/lab.js";
import { CALL_MS, Job } from "./job.js";
import { libraryClient } from "./library.js";
import { Route } from "./route.js";
import { smbClient } from "./smb.js";
import { webdavClient } from "./webdav.js";

/** Of any step of a client: less than the storage would take to give up on a host by itself. */
export const STEP_MS_MAX = 40_000;

export async function atEachNode(
  { endpoints, tls }: { readonly endpoints: readonly string[]; readonly tls?: ClientTls },
  use: (sessions: Session[]) => Promise<void>,
): Promise<void> {
  const sessions = await Promise.all(
    endpoints.map((node) => connect({ nodes: [node], deadlineMs: CALL_MS, ...(tls && { tls }) })),
  );
  try {
    assert.equal(new Set(sessions.map(({ owner }) => owner)).size, sessions.length);
    await use(sessions);
    await Promise.all(sessions.map((session) => session.close()));
  } finally {
    for (const session of sessions) session.abandon();
  }
}

/** A client of each protocol at each node works while `strike` runs; `repair` brings the cluster back under the same load. */
export async function through(
  lab: Lab,
  directory: string,
  strike: () => Promise<void>,
  repair: () => Promise<void> = async () => {},
  stepMsMax = STEP_MS_MAX,
): Promise<void> {
  await lab.untilReady();
  const job = new Job(directory);
  await atEachNode(lab, ([session]) => job.prepare(session as Session));
  try {
    for (const node of lab.nodes) {
      const files = (kind: string) => job.filesOf(`${kind}-${node.name}`);
      const route = () => new Route(lab.nodes, node);
      job.add(`library-${node.name}`, await libraryClient(node.grpc, files("library")));
      job.add(`smb-${node.name}`, await smbClient(route(), files("smb")));
      job.add(`webdav-${node.name}`, webdavClient(route(), files("webdav")));
    }
    await job.progress(1);
    await strike();
    await job.progress(2);
    await repair();
    await lab.untilReady();
    await job.progress(1);
    await job.finish();
    assert.ok(job.slowest.ms < stepMsMax, JSON.stringify(job.slowest));
    const rounds = [...job.rounds.values()].reduce((sum, count) => sum + count);
    console.log(`      ${rounds} rounds; slowest: ${job.slowest.step}, ${job.slowest.ms} ms`);
  } finally {
    job.abort();
  }
  await atEachNode(lab, async (sessions) => {
    for (const session of sessions) await job.verify(session);
  });
}

/** The nodes that the fence has evicted, in order. */
export async function evicted(lab: Lab): Promise<string[]> {
  const failovers = await lab.items<{ id: string; from: string; reason: string }>("failovers");
  const evictions = failovers.filter(({ reason }) => reason.startsWith("evicted"));
  return evictions.sort((a, b) => Number(a.id) - Number(b.id)).map(({ from }) => from);
}
