// A leader, and only one. Start several: one writes to demo:/jobs.log, the others wait for its end.
// Beside `make up`: node examples/fenced-leader.mjs NAME
import { connect } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const name = process.argv[2] ?? "worker";
const session = await connect({ nodes, clientName: name });

// The next one leads as soon as this program has died, or when it has been silent for three seconds.
const { token, lost } = await session.lock("leader", { timeoutMs: 3_000, watchdog: true });

// Closes what leaders before this one still have open there, and keeps them out.
const jobs = await session.open("demo:/jobs.log", { disposition: "open-if", fence: token });
for (;;) {
  // It ends with an error before another one leads.
  lost.throwIfAborted();
  console.log(name, token);
  await jobs.append(new TextEncoder().encode(`${name} ${token}\n`), { signal: lost });
  await new Promise((resume) => setTimeout(resume, 50));
}
