import type { BusyMap } from "../../../runtime/busy-map.js";
import { verifySignature } from "../crypto/signing.js";
import type { Connection } from "../model.js";
import type { Request } from "../request.js";
import { type Packet, SMB2_FLAGS_ASYNC_COMMAND } from "../wire/header.js";

/** SMB2_CANCEL (MS-SMB2 3.3.5.16). It takes no credit and gets no response. */
export function cancel(
  connection: Connection,
  packet: Packet,
  isEncrypted: boolean,
  inFlight: Pick<BusyMap<bigint, Request>, "get">,
): void {
  const { SessionId, Flags, AsyncId, MessageId } = packet.header;
  const session = connection.sessions.get(SessionId);
  const signer = session?.signerOf(connection);
  const isAuthentic = isEncrypted || (signer && verifySignature(packet.bytes, signer));
  const request = inFlight.get(Flags & SMB2_FLAGS_ASYNC_COMMAND ? AsyncId : MessageId);
  if (isAuthentic && request?.compound.session === session) request?.cancel();
}
