// A file for one at a time: adds 1 to demo:/balance. After a crash the same NAME gets it back at once.
// Beside `make up`: node examples/alone.mjs NAME [crash]
import { connect } from "holdfast/client";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [name = "clerk"] = process.argv.slice(2);
const session = await connect({ nodes, clientName: name, identity: name });
const book = await session.open("demo:/balance", {
  disposition: "open-if",
  shareMode: {},
  waitForShare: true,
  deadlineMs: 60_000,
});

const before = Number(new TextDecoder().decode(await book.read(0, 20))) || 0;
if (process.argv[3] === "crash") process.exit(3);
await book.write(0, new TextEncoder().encode(String(before + 1).padStart(20)));
await session.close();
