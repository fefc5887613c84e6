/**
 * NAME PORT GROUP [DIRECTORY]. One handler behind `route` at PORT, and bare at the next port, where /calls counts the server's calls
 * about keys. The group `tls` has its certificate in DIRECTORY, and HTTPS at the bare port. The group `former` runs that release.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { join } from "node:path";
import type * as library from "../../src/client/index.js";
import { spiedKeys } from "../../test/integration/key-spy.js";
import { moduleOf } from "../../test/upgrade/release-program.js";

const [server = "", port, group = "", directory = ""] = process.argv.slice(2);
const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "").split(",");
const tls = group === "tls" && {
  cert: readFileSync(join(directory, "crt")),
  key: readFileSync(join(directory, "key")),
};
const options = { server, group, address: `127.0.0.1:${port}`, leaseMs: 10_000, ...(tls && { tls }) };
const { keys, spy } =
  group === "former"
    ? {
        keys: (await moduleOf<typeof library>(directory, "bundle/client.js")).connectKeys({
          nodes,
          ...options,
        }),
        spy: null,
      }
    : spiedKeys(nodes, options);

function handler(request: IncomingMessage, response: ServerResponse): void {
  if (request.method === "POST") request.resume().on("end", () => response.end(server));
  else response.end(request.url === "/calls" ? String(spy?.calls) : server);
}

await keys.register();
// With a state, the key stays while the other groups are measured.
if (server.endsWith("owner")) await keys.own(`${group}/key`, (key) => key.store(Buffer.from("1")));
const routed = createServer(keys.route(({ url }) => `${group}${url}`, handler)).listen(
  Number(port),
  "127.0.0.1",
);
const bare = (tls ? createHttpsServer(tls, handler) : createServer(handler)).listen(
  Number(port) + 1,
  "127.0.0.1",
);
await Promise.all([routed, bare].map((http) => once(http, "listening")));
console.log(`${server} is ready`);
