/**
 * A careless app that leaves evidence. It reads a room's count from its file once, and trusts its memory from then on. While it has
 * a room, it writes its pid and the epoch to the room's log without asking anyone, and so does a daemon that it starts for the first.
 * Arguments: a directory, and `http2` for that protocol.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocketServer } from "ws";

const [directory = "", protocol] = process.argv.slice(2);
const server = process.env["HOLDFAST_SERVER"];
const rooms = new Map<string, { count: number; readonly epoch: string }>();
const testify = (id: string, epoch: string) =>
  appendFileSync(join(directory, `${id}.log`), `${epoch} ${process.pid}\n`);
setInterval(() => rooms.forEach(({ epoch }, id) => testify(id, epoch)), 20);

function add(id: string, epoch: string): number {
  const file = join(directory, id);
  if (id === "app" && !rooms.has(id)) {
    const loop = `while echo ${epoch} ${process.pid} >>"$0"; do sleep 0.2; done`;
    spawn("sh", ["-c", loop, `${file}.log`], { detached: true, stdio: "ignore" });
  }
  const room = rooms.get(id) ?? { count: existsSync(file) ? Number(readFileSync(file, "utf8")) : 0, epoch };
  rooms.set(id, room);
  testify(id, epoch);
  writeFileSync(`${file}.${process.pid}`, String(++room.count));
  renameSync(`${file}.${process.pid}`, file);
  return room.count;
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { pathname, searchParams: query } = new URL(request.url ?? "", "http://app");
  const header = (name: string) => String(request.headers[`holdfast-${name}`] ?? "");
  const [, first, id = "", verb] = pathname.split("/");
  const body = await text(request);
  const reply = (more: object = {}) =>
    response.end(
      JSON.stringify({
        server,
        pid: process.pid,
        headers: request.rawHeaders,
        trailers: request.rawTrailers,
        body,
        ...more,
      }),
    );
  if (first === "release") return response.writeHead(rooms.delete(id) && id === "stubborn" ? 500 : 204).end();
  if (query.has("log")) appendFileSync(join(directory, query.get("log") ?? ""), "ran\n");
  if (query.has("die")) process.exit(3);
  if (query.has("never")) return undefined;
  if (query.has("state")) response.setHeader("Holdfast-State", "x".repeat(Number(query.get("state"))));
  if (query.has("create"))
    return reply(void response.writeHead(201, { location: `/rooms/${query.get("create") || randomUUID()}` }));
  if (verb === "add") return reply({ count: add(header("key"), header("epoch")) });
  if (verb === "events")
    return response.writeHead(200, { "content-type": "text/event-stream" }).write(`data: ${server}\n\n`);
  if (verb !== "next") return reply({ padding: "x".repeat(Number(query.get("pad"))) });
  await sleep(1);
  const count = Number(header("state")) + 1;
  response.setHeader("Holdfast-State", count);
  if (protocol === "http2") response.addTrailers({ "grpc-status": "0" });
  return reply({ count });
}

const listener = (request: IncomingMessage, response: ServerResponse) =>
  void serve(request, response).catch(() => response.destroy());
const http = protocol === "http2" ? createHttp2Server(listener as () => void) : createServer(listener);
if (protocol !== "http2")
  new WebSocketServer({ server: http as never }).on("connection", (socket, { headers }) =>
    socket.on("message", () => socket.send(`${server} ${String(headers["holdfast-key"])}`)),
  );
http.listen(Number(process.env["PORT"]), "127.0.0.1");
