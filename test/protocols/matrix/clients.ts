import { Server, ServerCredentials } from "@grpc/grpc-js";
import { fileServiceHandlers } from "../../../src/protocols/grpc/server.js";
import type { Runtime } from "../../../src/runtime/api.js";
import { services } from "../../../src/wire/services.js";
import { client, smbServer } from "../smb/world.js";
import type { DavNode } from "../webdav/dav-world.js";
import type { ProtocolClient } from "./client.js";
import { grpcClient } from "./grpc-client.js";
import { smbClient } from "./smb-client.js";
import { webdavClient } from "./webdav-client.js";

/** All ways in to one node. */
export interface ProtocolClients {
  readonly clients: Readonly<Record<"smb" | "grpc" | "webdav", ProtocolClient>>;
  close(): Promise<void>;
}

export async function clientsOf(
  { name, node, url }: DavNode,
  runtime: Runtime,
  number: number,
): Promise<ProtocolClients> {
  const server = new Server();
  const service = fileServiceHandlers({ node, runtime, principalOf: () => "program", forwarder: null });
  server.addService(services.FileService, service.handlers);
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    ),
  );
  const grpc = await grpcClient(`127.0.0.1:${port}`);
  const smb = await client(smbServer({ name, runtime, node }, number), "anna", number + 1);
  return {
    clients: { smb: smbClient(smb), grpc, webdav: webdavClient(url) },
    async close() {
      smb.connection.end();
      await grpc.close();
      service.close();
      server.forceShutdown();
    },
  };
}
