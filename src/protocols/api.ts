import type { Socket } from "node:net";

/** A way in for clients of the file node. All share `FileNode` (`filenode/api.ts`), and no rule about files lives in one. */
export interface Protocol {
  readonly name: string;
  /** Takes clients from now on; called when the node serves. */
  start(): Promise<void>;
  /** Reads files of its own again, such as a certificate. */
  reload?(): void;
  /** The node was taken for dead. Clients may have repeated elsewhere what it holds of theirs: none of that may be done any more. */
  abandon?(): void;
  /** The node is about to stop: it still serves its sessions, and opens no new ones. */
  prepareStop?(): void;
  /** Connections are being closed gracefully, and their responses would be lost if the virtual IP left now. */
  needsAddress?(): boolean;
  /** One virtual IP is about to leave: ends the connections to it gracefully. The node resets those that remain. */
  release?(address: string): Promise<void>;
  /** Takes no new clients, and answers what runs. */
  drain(): Promise<void>;
  /** Lets go of its clients' sessions, after others may have taken them up. */
  close(): void;
}

/** The address that a client has reached. A listener on `::` gives an IPv4 address a prefix, which is left out. */
export function localAddressOf({ localAddress = "" }: Socket): string {
  return localAddress.replace(/^::ffff:(?=.*\.)/i, "");
}

/** Where clients of a protocol connect. */
export interface Listener {
  listen(onConnection: (socket: Socket) => void): Promise<void>;
  /** No new clients until the next `listen`; connections that stand stay. */
  close(): void;
}
