import { isOfMember } from "../access/subject.js";
import type { Protocol } from "../protocols/api.js";
import { fileServiceHandlers } from "../protocols/grpc/server.js";
import { FileServiceForwarder, principalOf } from "../protocols/grpc/forward.js";
import type { NfsParts } from "../protocols/nfs/model.js";
import { nfsProtocol } from "../protocols/nfs/server.js";
import { DIALECTS } from "../protocols/smb/wire/dialects.js";
import { smbProtocol } from "../protocols/smb/server.js";
import { services } from "../wire/services.js";
import { consoleUserOf } from "./console-pass.js";
import { webdav } from "./dav.js";
import type { ProtocolParts } from "./protocol-listener.js";
import { networkInterfacesAt } from "./network-interfaces.js";
import { virtualIpsIn } from "./virtual-ips/virtual-ips.js";
import { nfsWiring, smbWiring } from "./wiring.js";

/** The ways in that this node's configuration asks for. */
export function protocolsOf(parts: ProtocolParts): readonly Protocol[] {
  return [grpcFileService(parts), ...smb(parts), ...nfs(parts), ...webdav(parts)];
}

/** For Windows, macOS and Linux, where it is configured. */
function smb({
  config,
  runtime,
  replica,
  fileNode,
  users,
  domain,
  listenerAt,
}: ProtocolParts): readonly Protocol[] {
  if (config.smb === undefined) return [];
  const { listen, encrypt, minDialect, multichannel } = config.smb;
  const parts = {
    ...smbWiring({ name: config.name, runtime, replica }, fileNode),
    users,
    guard: users.guard,
    domain,
    encrypt,
    minDialect: DIALECTS[minDialect],
    multichannel,
    interfaces: () => networkInterfacesAt(listen),
    offlineFilesOf: (share: string) => config.shares.find(({ name }) => name === share)?.offlineFiles,
  };
  return [smbProtocol(parts, listenerAt(listen, "SMB"))];
}

function nfs({ config, runtime, replica, fileNode, listenerAt }: ProtocolParts): readonly Protocol[] {
  if (config.nfs === undefined) return [];
  const parts: NfsParts = {
    ...nfsWiring({ name: config.name, runtime, replica }, fileNode),
    shares: () => config.shares.map(({ name }) => name),
    furtherAddresses: virtualIpsIn(config).slice(1),
    stateMs: config.options.nfsStateMs,
    delegates: config.nfs.delegations ? config.nfs.delegations !== "none" : config.audit === undefined,
  };
  return [nfsProtocol(parts, listenerAt(config.nfs.listen, "NFS"))];
}

/** It listens with the node's other gRPC services, which start and end its connections. */
function grpcFileService({
  config,
  runtime,
  replica,
  fileNode,
  grpc,
  security,
  users,
}: ProtocolParts): Protocol {
  const forwarder = new FileServiceForwarder(config.name, security);
  const members = {
    sharedName: config.tls?.sharedName,
    isMember: (name: string) => [...replica.state.members()].some((member) => member.name === name),
  };
  const isMember = (proven: string) => isOfMember(members, proven);
  const service = fileServiceHandlers({
    node: fileNode,
    runtime,
    // Without TLS no caller proves a name, and all but the users of a console are one principal.
    principalOf: (call) =>
      (principalOf(call, isMember) ?? consoleUserOf(call, users, runtime.clock.wallMs())) || "anonymous",
    isMember,
    forwarder,
  });
  grpc.add({ name: "FileService", definition: services.FileService, handlers: service.handlers });
  grpc.add({ name: "Locks", definition: services.Locks, handlers: service.lockHandlers });
  return {
    name: "grpc",
    start: async () => {},
    drain: async () => {},
    close() {
      service.close();
      forwarder.close();
    },
  };
}
