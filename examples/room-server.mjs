// Chat rooms that keep their last 5,000 messages, at ws://127.0.0.1:PORT/ROOM: node examples/room-server.mjs NAME PORT
import { createServer } from "node:http";
import { connectKeys } from "holdfast/client";
import { WebSocketServer } from "ws";
const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port] = process.argv.slice(2), nameOf = (n) => `message/${1e12 + n}`;
const keys = connectKeys({ nodes, server, group: "rooms", address: `127.0.0.1:${port}`, watchdog: true, balance: true });
const rooms = keys.objects(({ entries, update }) => {
  const room = new WebSocketServer({ noServer: true, maxPayload: 256 }), all = (act) => room.clients.forEach(act);
  const post = (text) => update((log) => {
    const n = (log.get("count") ?? 0) + 1;
    log.set("count", n).set(nameOf(n), text).delete(nameOf(n - 5_000));
  }).then(() => all((member) => member.send(JSON.stringify([text]))), () => {}); // An echo is the acknowledgement.
  const join = (member) => member.on("error", () => {}).on("message", (data) => post(String(data)))
    .send(JSON.stringify([...entries.values("message/")]));
  return { upgrade: (...upgrade) => room.handleUpgrade(...upgrade, join), close: () => all((member) => member.close(1012)) };
});
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer(rooms.route(() => undefined)).on("upgrade", rooms.routeUpgrade(({ url }) => `rooms${url}`))
  .listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
