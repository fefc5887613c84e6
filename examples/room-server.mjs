// Chat rooms over WebSocket, at ws://127.0.0.1:PORT/ROOM of any server. A room's latest messages are the state of its key.
// Beside `make up`: node examples/room-server.mjs NAME PORT
// A client gets those messages as a JSON array, and then an array for each new one. Its own message is the acknowledgement.
import { createServer } from "node:http";
import { connectKeys } from "holdfast/client";
import { WebSocketServer } from "ws";

const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",");
const [server, port] = process.argv.slice(2);
const STATE_BYTES_MAX = 64 * 1024;
const options = { group: "rooms", address: `127.0.0.1:${port}`, leaseMs: 10_000, watchdog: true, balance: true };
const keys = connectKeys({ nodes, server, ...options, onLeaseLost: () => process.exit(75) });
const sockets = new WebSocketServer({ noServer: true, maxPayload: 1_024 });
/** The rooms that have members here. */
const rooms = new Map();

const messagesOf = ({ state }) => (state.length > 0 ? JSON.parse(Buffer.from(state).toString()) : []);

async function post(room, key, text) {
  const messages = [...messagesOf(key), text];
  while (Buffer.byteLength(JSON.stringify(messages)) > STATE_BYTES_MAX) messages.shift();
  await key.store(Buffer.from(JSON.stringify(messages)));
  for (const member of room.members) member.send(JSON.stringify([text]));
}

async function join(request, socket, head, key) {
  let member;
  sockets.handleUpgrade(request, socket, head, (accepted) => (member = accepted));
  if (member === undefined) return;
  const room = rooms.get(key.key) ?? { members: new Set(), stored: Promise.resolve() };
  rooms.set(key.key, room);
  room.members.add(member);
  member.send(JSON.stringify(messagesOf(key)));
  // The messages of a room are stored one at a time, since each builds on the state before it.
  member.on("message", (text) => {
    if (!key.signal.aborted) room.stored = room.stored.then(() => post(room, key, String(text))).catch(() => member.close(1011));
  });
  // 1012 tells the client to connect again, which brings it to the next owner.
  key.signal.addEventListener("abort", () => member.close(1012));
  await new Promise((resolve) => member.on("error", () => {}).on("close", resolve));
  await room.stored;
  room.members.delete(member);
  if (room.members.size === 0) rooms.delete(key.key);
}

await keys.register();
process.once("SIGTERM", () => void keys.leave().finally(() => process.exit(0)));
createServer((_request, response) => response.writeHead(426, { upgrade: "websocket" }).end())
  .on("upgrade", keys.routeUpgrade((request) => `rooms${request.url}`, join, { ttlMs: 7 * 86_400_000 }))
  .listen(Number(port), "127.0.0.1", () => console.log(`${server} is ready`));
