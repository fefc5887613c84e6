/** Lists a directory through the library and prints how many entries came: `list ENDPOINTS share:/folder`. */
import { connect } from "../../src/client/index.js";

const [endpoints = "", directory = ""] = process.argv.slice(2);
const session = await connect({ nodes: endpoints.split(",") });
let entries = 0;
for await (const _ of session.list(directory)) entries++;
await session.close();
process.stdout.write(`${entries}\n`);
