// Prints who leads, and each change. Beside `make up`: node examples/follower.mjs
import { connect } from "holdfast/client";

const { HOLDFAST_ENDPOINTS: nodes = "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403" } = process.env;
const session = await connect({ nodes: nodes.split(",") });

for await (const leader of session.observe("leader")) console.log(leader);
