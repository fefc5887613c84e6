/** Loaded into a command. While the file CUT_FILE exists, it loses every connection to the ports that the file lists. */
import { subscribe } from "node:diagnostics_channel";
import { existsSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";

const file = process.env["CUT_FILE"] ?? "";
const sockets = new Set<Socket>();

function cut(among: Iterable<Socket>): void {
  const ports = existsSync(file) ? readFileSync(file, "utf8").split(" ").map(Number) : [];
  for (const socket of among)
    if (ports.includes(socket.remotePort ?? -1)) socket.on("error", () => {}).destroy(new Error("cut off"));
}

subscribe("net.client.socket", (message) => {
  const { socket } = message as { socket: Socket };
  sockets.add(socket.once("close", () => sockets.delete(socket)).once("connect", () => cut([socket])));
});
setInterval(() => cut(sockets), 50).unref();
