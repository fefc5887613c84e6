// Payments that are made once for each Idempotency-Key: node examples/idempotent-server.mjs NAME PORT DIRECTORY
import { mkdir, rename, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { connectKeys, RequestFailed } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port, directory] = process.argv.slice(2);
const STATUS = { NOT_OWNER: 409, REQUEST_MISMATCH: 422, INVALID_ARGUMENT: 400 };
// The intent names the payment's file, so a peer that writes it again after a crash makes no second payment.
async function pay(payment, { checkLease }) {
  if (!(payment.amount > 0)) throw new RequestFailed("the amount must be above zero");
  await writeFile(`${directory}/.${payment.id}.${server}`, JSON.stringify(payment), { flush: true });
  checkLease();
  await rename(`${directory}/.${payment.id}.${server}`, `${directory}/${payment.id}`);
  return payment;
}
await mkdir(String(directory), { recursive: true });
const keys = connectKeys({ nodes, server, group: "payments", leaseMs: 3_000, watchdog: true, resolve: pay });
await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer((request, response) => {
  const send = (status, body) => response.writeHead(status).end(`${JSON.stringify(body)}\n`);
  // Callers choose their ids, so the key has the account too, or one would get another's payment. A proxy that authenticates sets X-Account.
  const { "idempotency-key": id, "x-account": account = "anonymous" } = request.headers;
  if (!id) return send(400, { error: "the header Idempotency-Key is missing" });
  const steps = (body) => ({ fingerprint: `${request.method} ${request.url} ${body}`, intent: () => ({ id: crypto.randomUUID(), amount: Number(body) }), effect: pay });
  text(request).then((body) => keys.once(`payments/${encodeURIComponent(String(account))}/${String(id)}`, steps(body), { ttlMs: 86_400_000 })).then((payment) => send(201, payment))
    .catch((error) => send(error instanceof RequestFailed ? 402 : (STATUS[error.codeName] ?? 503), { error: error.message }));
}).listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
