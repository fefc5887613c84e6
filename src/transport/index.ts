export * from "./api.js";
export { GrpcTransport, type GrpcTransportSetup } from "./grpc-transport.js";
export { fromWire, toWire, invalidMessage, messageBytes } from "./raft-codec.js";
export { DISK_REJECTED, RIVAL_REJECTED, type AdmitPeer, type SelfIdentity } from "./handshake.js";
export {
  APPEND_BYTES_MAX,
  PROTOCOL_VERSION,
  defaultTransportOptions,
  type TransportOptions,
} from "./options.js";
