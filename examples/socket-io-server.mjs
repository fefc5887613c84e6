// Votes over Socket.IO, for clients with { query: { poll: "ID" } }: node examples/socket-io-server.mjs NAME PORT
import { createServer } from "node:http";
import { connectKeys } from "holdfast/client";
import { Server } from "socket.io";
const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port] = process.argv.slice(2);
const keys = connectKeys({ nodes, server, group: "polls", address: `127.0.0.1:${port}`, watchdog: true, balance: true });
const polls = keys.objects(({ update }) => {
  const inner = createServer(), io = new Server(inner); // It listens nowhere, and gets this poll's requests alone.
  io.on("connection", (socket) => socket.on("vote", (voter, choice, ack) =>
    update((votes) => votes.set(voter, choice).size).then((count) => ack?.(count)).catch(() => socket.conn.close())));
  const to = (event) => (...args) => inner.emit(event, ...args);
  return { request: to("request"), upgrade: to("upgrade"), close: () => io.engine.close() };
});
const keyOf = ({ url }) => `polls/${new URL(url, "http://host").searchParams.get("poll")}`;
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer(polls.route(keyOf)).on("upgrade", polls.routeUpgrade(keyOf))
  .listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
