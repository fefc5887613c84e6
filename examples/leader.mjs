// A leader, and only one. Start several beside `make up`: node examples/leader.mjs NAME
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "holdfast/client";

const { HOLDFAST_ENDPOINTS: nodes = "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403", HOLDFAST_TLS_CA: caFile } = process.env;
const tls = caFile && { caFile, certFile: process.env.HOLDFAST_TLS_CERT, keyFile: process.env.HOLDFAST_TLS_KEY };
const [name] = process.argv.slice(2);
const session = await connect({ nodes: nodes.split(","), clientName: name, tls });

const lock = await session.lock("leader", { value: name, timeoutMs: 10_000, watchdog: true });
for (; !lock.signal.aborted; await sleep(50)) console.log(name, lock.token);
// After a loss, a supervisor has to start it again.
process.exitCode = lock.lost.aborted ? 75 : 0;
await session.close();
