// Counters in files. Start several servers on one directory: no request counts twice, whichever of them dies.
// Beside `make up`: node examples/counter-server.mjs NAME PORT DIRECTORY, then POST /add?client=c&request=7&name=hits&by=5
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connectKeys, RequestFailed } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port, directory] = process.argv.slice(2);
const isFinal = (error) => error instanceof RequestFailed || ["INVALID_ARGUMENT", "SEQUENCE_MISORDERED"].includes(error.codeName);

// The intent says what the file shall hold, so another server resolves an unfinished write by doing it again.
async function write({ file, value }, { checkLease }) {
  await writeFile(`${directory}/${file}.${server}`, String(value), { flush: true }).catch((error) => {
    // No later attempt can succeed, so this is the request's outcome. After any other error, it is tried again.
    throw error.code === "ENAMETOOLONG" ? new RequestFailed("the name is too long") : error;
  });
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
  watchdog: true,
  resolve: write,
});

function add(query) {
  const [client, name] = ["client", "name"].map((field) => /^[\w-]*/.exec(query.get(field) ?? "")[0]);
  const file = `${client}.${name}`;
  const before = () => readFile(`${directory}/${file}`, "utf8").catch((error) => (["ENOENT", "ENAMETOOLONG"].includes(error.code) ? "0" : Promise.reject(error)));
  const intent = async () => ({ file, value: Number(await before()) + Number(query.get("by")) });
  return keys.once(`counters/${client}`, Number(query.get("request")), { intent, effect: write });
}

await mkdir(directory, { recursive: true });
await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer((request, response) => {
  const send = (status, body) => response.writeHead(status).end(`${JSON.stringify(body)}\n`);
  const bodyOf = (error) => ({ code: error.codeName ?? error.code ?? error.message, owner: error.extras?.owner?.grpcAddress });
  add(new URLSearchParams(request.url.split("?")[1]))
    .then((result) => send(200, result))
    .catch((error) => send(isFinal(error) ? 400 : 503, bodyOf(error)));
}).listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
