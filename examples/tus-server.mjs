// A highly available server for tus uploads. Start several on one directory, behind any load balancer.
// Beside `make up`: node examples/tus-server.mjs NAME PORT DIRECTORY
import { createServer } from "node:http";
import { FileStore } from "@tus/file-store";
import { Server } from "@tus/server";
import { connectKeys } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port, directory] = process.argv.slice(2);
const tus = new Server({ path: "/files", relativeLocation: true, datastore: new FileStore({ directory }) });
const options = { group: "tus", address: `127.0.0.1:${port}`, leaseMs: 10_000, watchdog: true, balance: true };
const keys = connectKeys({ nodes, server, ...options, onLeaseLost: () => process.exit(75) });

// Each upload is a key. The request that creates one has none, and runs at any server.
const keyOf = (request) => /^\/files\/([0-9a-f]{32})$/.exec(request.url)?.[1].replace(/^/, "tus/");

function upload(request, response, key) {
  // tus finds an upload under other spellings of its URL too, and those would bypass its owner.
  // GET is no part of the protocol, and in @tus/server 2.4.7 it can end the process.
  if (!(key ? /HEAD|PATCH|DELETE|OPTIONS/ : /POST|OPTIONS/).test(request.method)) return response.writeHead(404).end();
  // A client resumes where its body was cut, so the key need not wait for the rest.
  key?.signal.addEventListener("abort", () => request.complete || request.socket.destroy());
  // The key is held until the response is over. This promise may never settle once the client has gone.
  tus.handle(request, response).catch(() => response.destroy());
}

await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
const http = createServer(keys.route(keyOf, upload, { ttlMs: 600_000 }));
http.listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
