// Follows each tenant's feed at exactly one server: node examples/poller.mjs NAME FEED_PORT TENANT...
import { setTimeout as sleep } from "node:timers/promises";
import { connectKeys } from "holdfast/client";
const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port, ...tenants] = process.argv.slice(2);
const keys = connectKeys({ nodes, server, group: "pollers", watchdog: true, balance: true });
for (const tenant of tenants)
  keys.keep(`pollers/${tenant}`, async ({ entries, update, epoch, signal }) => {
    for (; ; await sleep(200, null, { signal })) {
      const url = `http://127.0.0.1:${port}/${tenant}?after=${entries.get("cursor") ?? 0}&epoch=${epoch}`;
      const { cursor } = await (await fetch(url, { signal })).json();
      await update((state) => state.set("cursor", cursor));
    }
  });
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
await keys.register();
console.log(`${server} is ready`);
