import { moveSession } from "../../src/cli/check/harms.js";
import { makeContext } from "../../src/cli/context.js";
import { connect } from "../../src/client/index.js";
import { TestCluster, until } from "../../test/integration/cluster.js";
import { keepWriting, Pulse } from "./pulse.js";

const BYTES = 4096;
const WITHIN_MS = 20_000;

/** Longest gap that a busy client saw in each of `count` planned moves of its session, in milliseconds. */
export async function plannedMoves(count: number): Promise<number[]> {
  const cluster = await TestCluster.start(3);
  const values: number[] = [];
  try {
    const move = moveSession(makeContext({ endpoints: cluster.endpoints }));
    const session = await connect({ nodes: cluster.endpoints.split(","), deadlineMs: 60_000 });
    const handle = await session.open("demo:/move", { disposition: "open-if" });
    const pulse = new Pulse();
    const load = new AbortController();
    const worker = keepWriting(handle, 0, BYTES, pulse, load.signal);
    worker.catch(() => undefined);
    while (values.length < count) {
      const { owner } = session;
      pulse.longestMs = 0;
      await move.run(session);
      await until("the client has come along", WITHIN_MS, () => session.owner !== owner);
      // The longest wait may be that of the write that is still in progress.
      const before = pulse.answers;
      await Promise.race([worker, until("it goes on", WITHIN_MS, () => pulse.answers >= before + 2)]);
      values.push(pulse.longestMs);
    }
    load.abort();
    await worker;
    await handle.close();
    await session.close();
  } finally {
    await cluster.destroy();
  }
  return values;
}
