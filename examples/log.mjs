// A log that several programs write: each line stands in demo:/shared.log once, whichever node dies.
// Beside `make up`: node examples/log.mjs NAME LINES
import { connect, ErrorCode, HoldfastError } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [name = "writer", lines = "10"] = process.argv.slice(2);
const session = await connect({ nodes, clientName: name });
const log = await session.open("demo:/shared.log", { disposition: "open-if" });

for (let n = 1; n <= Number(lines); n++) {
  const line = new TextEncoder().encode(`${name} ${n}\n`);
  try {
    await log.append(line);
  } catch (error) {
    // Only after the deadline: ask what became of it before it is written again.
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.OUTCOME_UNKNOWN) throw error;
    const outcome = await session.resolve(error.extras.requestId ?? "");
    if (outcome.kind === "failed") throw outcome.error;
    if (outcome.kind === "not-done") await log.append(line);
  }
}
await session.close();
