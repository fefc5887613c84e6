/** One handler twice: behind `route` at PORT, and bare at BARE_PORT, where /calls counts the server's calls about keys. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { spiedKeys } from "../../test/integration/key-spy.js";

const [server = "", port, barePort] = process.argv.slice(2);
const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "").split(",");
const { keys, spy } = spiedKeys(nodes, {
  server,
  group: "rates",
  address: `127.0.0.1:${port}`,
  leaseMs: 10_000,
});

const handler = ({ url }: IncomingMessage, response: ServerResponse) =>
  void response.end(url === "/calls" ? String(spy.calls) : server);

await keys.register();
const routed = createServer(keys.route(({ url }) => `rates${url}`, handler)).listen(
  Number(port),
  "127.0.0.1",
);
const bare = createServer(handler).listen(Number(barePort), "127.0.0.1");
await Promise.all([routed, bare].map((http) => once(http, "listening")));
console.log(`${server} is ready`);
