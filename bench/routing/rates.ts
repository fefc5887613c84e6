/** The rate of a handler that does nothing: bare, at its key's owner, behind nginx, and forwarded by a peer. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { end, ExampleServer, startNginx } from "../../test/integration/key-examples.js";
import { spread } from "../key-requests.js";
import { table } from "../markdown.js";
import { freeBasePort } from "../ports.js";

const CONNECTIONS = 32;
const WARM_SECONDS = 2;

async function rateAt(port: number, seconds: number): Promise<number> {
  const args = ["--h1", "-c", String(CONNECTIONS), "-D", String(seconds), `http://127.0.0.1:${port}/key`];
  const { stdout } = await promisify(execFile)("h2load", args);
  assert.match(stdout, /status codes: [1-9]\d* 2xx, 0 3xx, 0 4xx, 0 5xx/);
  return Number(/finished in .*?, ([\d.]+) req\/s/.exec(stdout)?.[1]);
}

const textAt = async (port: number, path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).text();

/** The four take turns, and each ratio is of neighbouring rounds. */
export async function routeRates(directory: string, endpoints: string, rounds: number): Promise<string[][]> {
  const owner = await freeBasePort([0, 1, 2, 3, 4]);
  const [bare, peer, peersBare, proxy] = [owner + 1, owner + 2, owner + 3, owner + 4];
  const servers = [
    new ExampleServer("dist/bench/routing/server.js", endpoints, "owner", owner, [String(bare)]),
    new ExampleServer("dist/bench/routing/server.js", endpoints, "peer", peer, [String(peersBare)]),
  ];
  const nginx = await startNginx(
    join(directory, "proxy"),
    proxy,
    `keepalive_requests 100000000;
     upstream bare { server 127.0.0.1:${bare}; keepalive ${CONNECTIONS}; keepalive_requests 100000000; }
     server {
       listen 127.0.0.1:${proxy};
       location / { proxy_pass http://bare; proxy_http_version 1.1; proxy_set_header Connection ""; }
     }`,
  );
  try {
    await Promise.all(servers.map((server) => server.start()));
    const ports = [bare, owner, proxy, peer];
    for (const port of ports) {
      assert.equal(await textAt(port, "/key"), "owner");
      await rateAt(port, WARM_SECONDS);
    }
    const calls = async () =>
      Number(await textAt(bare, "/calls")) + Number(await textAt(peersBare, "/calls"));
    const callsBefore = await calls();
    const rates = ports.map((): number[] => []);
    for (let round = 0; round < rounds; round++)
      for (const [i, port] of ports.entries()) rates[i]?.push(await rateAt(port, 1));
    const row = (what: string, theirs: number[] = [], ours: number[] = []) => [
      what,
      ...[theirs, ours, ours.map((rate, i) => rate / (theirs[i] ?? Number.NaN))].map(spread),
    ];
    return [
      [
        `Rounds: ${rounds}. Calls about keys that the two servers made meanwhile: ${(await calls()) - callsBefore}.`,
      ],
      table(
        [`requests a second, ${CONNECTIONS} connections`, "without `route`", "with `route`", "ratio"],
        [
          row("at the owner, beside the bare handler", rates[0], rates[1]),
          row("forwarded by a peer, beside nginx", rates[2], rates[3]),
        ],
      ),
    ];
  } finally {
    await Promise.all([end(nginx), ...servers.map((server) => server.end())]);
  }
}
