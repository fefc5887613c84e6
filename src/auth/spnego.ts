import { der, downDer, readDer } from "./der.js";

const OID = 0x06;
const OCTETS = 0x04;
const SEQUENCE = 0x30;
const ENUMERATED = 0x0a;
const GENERAL_STRING = 0x1b;
const APPLICATION = 0x60;

const SPNEGO = Buffer.from("2b0601050502", "hex");
const NTLM = Buffer.from("2b06010401823702020a", "hex");
/** The hint that servers give by custom; clients look for this very text. */
const HINT = Buffer.from("not_defined_in_RFC4178@please_ignore");

/** What the server says of itself before anybody has logged on: that it takes NTLM. */
export const offer = der(
  APPLICATION,
  der(OID, SPNEGO),
  der(
    0xa0,
    der(
      SEQUENCE,
      der(0xa0, der(SEQUENCE, der(OID, NTLM))),
      der(0xa3, der(SEQUENCE, der(0xa0, der(GENERAL_STRING, HINT)))),
    ),
  ),
);

/** What a client's token holds. */
export interface ClientToken {
  /** Of NTLM; null: the client began with another way to log on. */
  readonly ntlm: Buffer | null;
  /** The ways to log on that the first token offers, as they stood there: what the checksum is over. */
  readonly mechanisms: Buffer | null;
  readonly checksum: Buffer | null;
  /** NTLM came by itself, and is answered so. */
  readonly bare: boolean;
}

/** Null for what is no logon token. */
export function readToken(token: Buffer): ClientToken | null {
  if (token.subarray(0, 8).toString("latin1") === "NTLMSSP\0")
    return { ntlm: token, mechanisms: null, checksum: null, bare: true };
  const outer = readDer(token);
  if (outer?.tag === APPLICATION) {
    const first = downDer(outer.content, 0xa0, SEQUENCE);
    const list = downDer(first, 0xa0);
    const preferred = downDer(list, SEQUENCE, OID);
    if (list === null || preferred === null) return null;
    const ntlm = preferred.equals(NTLM) ? downDer(first, 0xa2, OCTETS) : null;
    return { ntlm, mechanisms: list, checksum: null, bare: false };
  }
  if (outer?.tag !== 0xa1) return null;
  const next = downDer(outer.content, SEQUENCE);
  return {
    ntlm: downDer(next, 0xa2, OCTETS),
    mechanisms: null,
    checksum: downDer(next, 0xa3, OCTETS),
    bare: false,
  };
}

const State = { DONE: 0, GOES_ON: 1, CHECKSUM_WANTED: 3 } as const;

/** Asks the client to go on with NTLM, which was not its first choice. */
export function chooseNtlm(): Buffer {
  return answer(State.CHECKSUM_WANTED, der(0xa1, der(OID, NTLM)));
}

export function challengeToken(ntlm: Buffer): Buffer {
  return answer(State.GOES_ON, der(0xa1, der(OID, NTLM)), der(0xa2, der(OCTETS, ntlm)));
}

export function doneToken(checksum: Buffer | null): Buffer {
  return checksum === null ? answer(State.DONE) : answer(State.DONE, der(0xa3, der(OCTETS, checksum)));
}

function answer(state: number, ...more: readonly Buffer[]): Buffer {
  return der(0xa1, der(SEQUENCE, der(0xa0, der(ENUMERATED, Buffer.from([state]))), ...more));
}
