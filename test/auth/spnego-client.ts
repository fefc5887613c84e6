/** A client's SPNEGO tokens, for the orders of mechanisms that Samba's clients do not send. */
import assert from "node:assert/strict";
import { NTLM_OID } from "../../src/auth/ntlm.js";
import { der } from "../../src/auth/spnego.js";
import { HEADER, SMB2_SESSION_SETUP } from "../../src/protocols/smb/wire/header.js";
import { STATUS_MORE_PROCESSING_REQUIRED } from "../../src/protocols/smb/wire/status.js";
import { fixed, type SmbTalker } from "../../src/testing/smb/talker.js";
import type { Exchange } from "../lab/domain.js";

export const [MS_KRB5, KRB5, NEGOEX] = ["2a864882f712010202", "2a864886f712010202", "2b06010401823702021e"];

export const oid = (hex: string) => der(6, Buffer.from(hex, "hex"));
export const mechTypes = (oids: string[]) => der(0x30, ...oids.map(oid));
export const init = (oids: string[], token: Buffer) =>
  der(0x60, oid("2b0601050502"), der(0xa0, der(0x30, der(0xa0, mechTypes(oids)), der(0xa2, der(4, token)))));
export const next = (token: Buffer | null, ...mic: Buffer[]) =>
  der(
    0xa1,
    der(0x30, ...(token ? [der(0xa2, der(4, token))] : []), ...mic.map((each) => der(0xa3, der(4, each)))),
  );

/** The contents of the DER values that follow each other in `bytes`, by tag. */
function byTag(bytes: Buffer = Buffer.alloc(0)): Map<number, Buffer> {
  const found = new Map<number, Buffer>();
  for (let at = 0; at < bytes.length; ) {
    const [tag, first] = [bytes.readUInt8(at), bytes.readUInt8(at + 1)];
    const begin = at + 2 + (first & 0x80 ? first & 0x7f : 0);
    at = begin + (first & 0x80 ? bytes.readUIntBE(at + 2, first & 0x7f) : first);
    found.set(tag, bytes.subarray(begin, at));
  }
  return found;
}

/** The fields of a server's NegTokenResp. */
export function fieldsOf(response: Buffer) {
  const fields = byTag(byTag(byTag(response).get(0xa1)).get(0x30));
  const field = (index: number, tag: number) => byTag(fields.get(0xa0 + index)).get(tag);
  return {
    state: field(0, 0x0a)?.[0],
    oid: field(1, 6)?.toString("hex"),
    token: field(2, 4),
    mic: field(3, 4),
  };
}

/** Logs in over SMB with NEGOEX first and Kerberos second; returns the last status. `exchange` is without SPNEGO. */
export async function logInWithKerberosSecond(
  client: SmbTalker,
  exchange: Exchange,
  alter = (mic: Buffer) => mic,
): Promise<number> {
  const send = async (token: Buffer) => {
    const head = fixed(25, { u16_12: HEADER + 24, u16_14: token.length });
    const { status, header, body } = await client.one(SMB2_SESSION_SETUP, Buffer.concat([head, token]));
    client.sessionId = header.SessionId;
    return { status, token: body.subarray(8) };
  };
  const oids = [NEGOEX, MS_KRB5, KRB5, NTLM_OID];
  assert.equal(fieldsOf((await send(init(oids, Buffer.from("NEGOEXTS")))).token).oid, MS_KRB5);
  const accepted = await send(next(exchange.token));
  assert.equal(accepted.status, STATUS_MORE_PROCESSING_REQUIRED);
  const { token = assert.fail("no AP-REP"), mic = assert.fail("no MIC") } = fieldsOf(accepted.token);
  return (await send(next(null, alter(await exchange.confirm(token, mechTypes(oids), mic))))).status;
}
