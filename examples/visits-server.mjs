// Counts the visits of each path: node examples/visits-server.mjs NAME PORT
import { createServer } from "node:http";
import { connectKeys } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port] = process.argv.slice(2);
const keys = connectKeys({ nodes, server, group: "visits", address: `127.0.0.1:${port}`, watchdog: true });
const pages = keys.objects((key) => ({
  async request(request, response) {
    const n = await key.update((entries) => entries.set("n", (entries.get("n") ?? 0) + 1).get("n"));
    response.end(`visit ${n}, counted by ${server}\n`);
  },
}));
await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer(pages.route(({ url }) => `visits${url}`)).listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
