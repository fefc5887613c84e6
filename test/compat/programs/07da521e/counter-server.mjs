// Counters in files. Start several servers on one directory: no request counts twice, whichever of them dies.
// Beside `make up`: node examples/counter-server.mjs NAME PORT DIRECTORY
// POST /add?client=c&request=7&name=hits&by=5   ->   {"value":5}
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connectKeys } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port, directory] = process.argv.slice(2);

// The intent says what the file shall hold, so another server resolves an unfinished write by doing it again.
async function write({ file, value }, { checkLease }) {
  await writeFile(`${directory}/${file}.${server}`, String(value), { flush: true });
  checkLease();
  await rename(`${directory}/${file}.${server}`, `${directory}/${file}`);
  return { value };
}

const keys = connectKeys({
  nodes,
  server,
  group: "counters",
  address: `127.0.0.1:${port}`,
  leaseMs: 3_000,
  resolve: write,
  onLeaseLost: () => process.exit(75),
});

function add(query) {
  const [client, name] = ["client", "name"].map((field) => /^[\w-]*/.exec(query.get(field) ?? "")[0]);
  const file = `${client}.${name}`;
  const before = () => readFile(`${directory}/${file}`, "utf8").catch(() => "0");
  const intent = async () => ({ file, value: Number(await before()) + Number(query.get("by")) });
  return keys.once(`counters/${client}`, Number(query.get("request")), { intent, effect: write });
}

await mkdir(directory, { recursive: true });
await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer((request, response) => {
  const send = (status, body) => response.writeHead(status).end(`${JSON.stringify(body)}\n`);
  add(new URLSearchParams(request.url.split("?")[1])).then(
    (result) => send(200, result),
    (error) => send(503, { code: error.codeName ?? error.code, owner: error.extras?.owner?.grpcAddress }),
  );
}).listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
