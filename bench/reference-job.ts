/** A fixed job, by whose time a reader scales a table to another machine. A change of it makes the tables incomparable. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { figure } from "./markdown.js";

const ROUNDS = 5;
const TRIPS = 10_000;

/** As a node does, it builds, encodes and decodes small records, and sends them over loopback one at a time. */
async function roundMs(): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) => socket.pipe(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1", noDelay: true });
  const rows = new Map<string, unknown>();
  const beganMs = performance.now();
  for (let i = 0; i < TRIPS; i++) {
    socket.write(JSON.stringify(Array.from({ length: 20 }, (_, part) => ({ key: `key/${i}`, part }))));
    const [echo] = (await once(socket, "data")) as [Buffer];
    rows.set(`key/${i % 1_000}`, JSON.parse(echo.toString()));
  }
  const ms = performance.now() - beganMs;
  socket.end();
  await once(server.close(), "close");
  return ms;
}

/** The median of its rounds, as a sentence. */
export async function referenceText(): Promise<string> {
  const all: number[] = [];
  for (let round = 0; round < ROUNDS; round++) all.push(await roundMs());
  return `Reference job: ${figure(all.sort((a, b) => a - b)[ROUNDS >> 1] ?? 0, "ms")}.`;
}
