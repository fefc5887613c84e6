import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Address } from "./settings.js";

export const APP_HOST = "127.0.0.1";

/** Throws one line that names the flag. */
export async function listenAt(server: Server, { host, port }: Address, flag: string): Promise<void> {
  await once(server.listen({ host, port, backlog: 4_096 }), "listening").catch((error: unknown) => {
    const { code, message } = error as NodeJS.ErrnoException;
    const isInUse = code === "EADDRINUSE";
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${flag}: ${isInUse ? `port ${port} of ${host} is in use` : message}`,
      { next: isInUse ? `end the program that listens there, or change ${flag}` : `change ${flag}` },
    );
  });
}

/** Checks that a port is free. For port zero, it returns one that is. */
export async function freePort(address: Address, flag: string): Promise<number> {
  const server = createServer((socket) => socket.destroy());
  await listenAt(server, address, flag);
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, APP_HOST, () => {
      // Linux may connect a socket to itself, if it picks the same port for its own end.
      resolve(socket.localPort !== port);
      if (socket.localPort === port) socket.resetAndDestroy();
      else socket.destroy();
    }).on("error", () => resolve(false));
  });
}
