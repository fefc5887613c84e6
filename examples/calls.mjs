// A client without the library: appends each line to demo:/calls.log once, whichever node dies.
// Beside `make up`: node examples/calls.mjs NAME LINES
import { randomBytes } from "node:crypto";
import grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [name = "lines", count = "10"] = process.argv.slice(2);
const includeDirs = ["proto", "node_modules/holdfast/proto"];
const types = loadSync("holdfast/v1/files.proto", { includeDirs, keepCase: true, longs: Number });
const { FileService } = grpc.loadPackageDefinition(types).holdfast.v1;
const services = nodes.map((node) => new FileService(node, grpc.credentials.createInsecure()));
const { UNAVAILABLE, DEADLINE_EXCEEDED, ABORTED } = grpc.status;

let at = 0;
/** Asks one node after the other until one says what became of it. */
async function ask(method, request) {
  for (;;) {
    const { error, reply } = await new Promise((resolve) => {
      const deadline = Date.now() + 5_000;
      services[at][method](request, { deadline }, (error, reply) => resolve({ error, reply }));
    });
    if (!error) return reply;
    if (error.code !== UNAVAILABLE && error.code !== DEADLINE_EXCEEDED) throw error;
    at = (at + 1) % services.length;
    if (request.context) request.context.replay = true;
    await new Promise((resume) => setTimeout(resume, 50));
  }
}

const me = { client_guid: randomBytes(16), protocol_version: 1 };
const session = await ask("OpenSession", { ...me, client_name: name });
const context = { ...me, session_id: session.session_id, resume_token: session.resume_token };

const create_guid = randomBytes(16);
let { handle } = await ask("Open", {
  context: { ...context, request: { slot: 0, sequence: 1 } },
  share: "demo",
  path: "calls.log",
  disposition: "OPEN_IF",
  desired_access: 0x7, // read, write, append: the bits are SMB's
  share_mode: { read: true, write: true },
  kind: "PERSISTENT",
  create_guid,
});

for (let n = 1; n <= Number(count); n++) {
  const data = Buffer.from(`${name} ${n}\n`);
  const once = { ...context, request: { slot: 0, sequence: n + 1 } };
  for (let written = false; !written; )
    try {
      await ask("Write", { context: once, handle, data, append: true });
      written = true;
    } catch (error) {
      if (error.code !== ABORTED) throw error;
      // Another node has the session now: the handle gets a new volatile half there.
      const again = { context, handle_id: handle.persistent, create_guid, persistent: true };
      ({ handle } = await ask("Reconnect", again));
      once.replay = true;
    }
}
await ask("CloseSession", { context });
for (const service of services) service.getChannel().close();
