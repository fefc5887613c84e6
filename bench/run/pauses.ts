/** How long a client at a peer waits when the server that has its key fails. */
import assert from "node:assert/strict";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { isRunning } from "../../src/watchdog/processes.js";
import { RunGroup, type RunServer, WITHIN_MS } from "../../test/cli/run/group.js";
import { until } from "../../test/until.js";
import { spread } from "../key-requests.js";
import { table } from "../markdown.js";
import { APP, KEY } from "./app.js";

/** The client runs so long before a fault. The guard has prepared its report by then. */
const STEADY_MS = 1_000;

const FAULTS: Record<string, (owner: RunServer, guardPid: number) => void> = {
  "`kill -9` of the app": (owner) => owner.signalApp("SIGKILL"),
  "`kill -9` of the command": (owner) => owner.signal("SIGKILL"),
  // Its connections stay open and silent, as those of a host without power do.
  "its host dies": (owner, guardPid) => {
    process.kill(guardPid, "SIGSTOP");
    owner.signalApp("SIGSTOP");
    owner.signal("SIGSTOP");
  },
};

/** The name of the server whose app has responded. Empty: the request has failed. */
function ask({ url }: RunServer, id: string): Promise<string> {
  return new Promise((resolve) => {
    get(`${url}/rooms/${id}`, (response) =>
      resolve(
        text(response).then(
          (name) => (response.statusCode === 200 ? name : ""),
          () => "",
        ),
      ),
    ).on("error", () => resolve(""));
  });
}

async function pauseAt(group: RunGroup, id: string, fault: (typeof FAULTS)[string]): Promise<number> {
  await group.start();
  const name = await until("an app responds", WITHIN_MS, () => ask(group.pair[0], id));
  const owner = group.servers.find((server) => server.name === name) as RunServer;
  const peer = group.peerOf(owner);
  const guard = await owner.guard();
  for (const endMs = performance.now() + STEADY_MS; performance.now() < endMs; await sleep(5))
    assert.equal(await ask(peer, id), owner.name);
  try {
    fault(owner, guard.pid);
    const sinceMs = performance.now();
    await until("the peer's app responds", WITHIN_MS, async () => (await ask(peer, id)) === peer.name, 1);
    return performance.now() - sinceMs;
  } finally {
    if (isRunning(guard)) process.kill(guard.pid, "SIGCONT");
    await owner.kill();
  }
}

export async function runPauses(endpoints: string, rounds: number): Promise<string[][]> {
  const rows = Object.keys(FAULTS).map((name) => [name]);
  for (const [name, flags] of Object.entries({ keyed: KEY, single: [] })) {
    const group = await RunGroup.create({ endpoints, name, flags, command: APP });
    try {
      for (const [i, fault] of Object.values(FAULTS).entries()) {
        const pauses: number[] = [];
        for (let round = 0; round < rounds; round++)
          pauses.push(await pauseAt(group, `${i}-${round}`, fault));
        rows[i]?.push(spread(pauses));
      }
    } finally {
      await group.close();
    }
  }
  return [
    [`Rounds: ${rounds}.`],
    table(["pause of a client at a peer, ms", "with `--key`", "without, and with the app's start"], rows),
  ];
}
