/** Run in namespaces whose name server is 127.0.0.1. Has a token rejected, and prints why and how often DNS was asked. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { loadGssapi } from "../../src/auth/domain/gssapi.js";

const [keytab = "", token = ""] = process.argv.slice(2);
let queries = 0;
const server = createSocket("udp4").on("message", () => queries++);
await once(server.bind(53, "127.0.0.1"), "listening");
try {
  (await loadGssapi()).accept(keytab, "cifs", Buffer.from(token, "hex"));
} catch (error) {
  console.log((error as Error).message);
}
// Datagrams arrive in order, so all queries are counted before this one.
const last = new Promise((resolve) => server.on("message", (bytes) => bytes.length === 0 && resolve(null)));
server.send("", 53, "127.0.0.1");
await last;
console.log(`${queries - 1} queries`);
server.close();
