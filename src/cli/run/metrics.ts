import { createServer, type Server } from "node:http";
import { PromMeter } from "../../runtime/meter.js";

/** A name that ends in `_total` is a counter's, and any other a gauge's. */
export type Figures = Readonly<Record<keyof typeof HELP, number>>;

const HELP = {
  run_app_up: "1 while the app listens at this server and is not frozen",
  run_app_frozen: "1 while the lease is too short for the app to run",
  run_keys: "Keys that the app may have in memory",
  run_lease_left_seconds: "How long this server may still count on its keys",
  run_app_starts_total: "Starts of the app by this command",
  run_freezes_total: "Times that the lease has nearly run out",
  run_releases_total: "Release calls",
  run_requests_total: "Requests that this server has given to its app",
  run_forwarded_total: "Requests that this server has forwarded to a peer",
  run_replays_total: "Requests with an Idempotency-Key that were not given to the app",
};

/** `/metrics` for Prometheus, and `/readyz`, which says whether the server takes requests. */
export function createMetricsServer(figures: () => Figures, isReady: () => boolean): Server {
  const meter = new PromMeter();
  for (const [name, help] of Object.entries(HELP)) meter.describe(name, help);
  return createServer((request, response) => {
    const path = request.url?.split("?", 1)[0];
    if (path !== "/metrics")
      return void response.writeHead(path !== "/readyz" ? 404 : isReady() ? 200 : 503).end();
    for (const [name, value] of Object.entries(figures()))
      if (name.endsWith("_total")) meter.total(name, value);
      else meter.gauge(name, value);
    void meter
      .text()
      .then((text) => response.writeHead(200, { "content-type": meter.registry.contentType }).end(text));
  });
}
