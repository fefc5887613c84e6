/** The system's GSS-API library (MIT Kerberos), called through `koffi`. Any call may block: a node makes them through kerberos-thread.ts. */
import type Koffi from "koffi";
import { loadKoffi, type Out } from "./koffi.js";
import { initiator, KerberosError, keySelector, KRB5_BASE } from "./krb5.js";

export const GSSAPI_LIBRARY = "libgssapi_krb5.so.2";

export const KRB5_OID = "2a864886f712010202";
/** GSS_C_INQ_SSPI_SESSION_KEY. */
const SESSION_KEY_OID = "2a864886f7120102020505";
const LOGON_INFO = "urn:mspac:logon-info";

const GSS_C_ACCEPT = 2;
const GSS_C_INDEFINITE = 0xffff_ffff;
const StatusType = { GSS_CODE: 1, MECH_CODE: 2 } as const;

/** A ticket that the library has verified. */
export interface AcceptedTicket {
  /** The AP-REP; empty if the client wants none. */
  readonly reply: Uint8Array;
  /** The client's Kerberos name. */
  readonly client: string;
  readonly sessionKey: Uint8Array;
  /** Null if there is no PAC, or its signature is not valid. */
  readonly logonInfo: Uint8Array | null;
  /** Unix time. */
  readonly endMs: number;
  /** The exported security context, for one MIC in each direction. */
  readonly context: Uint8Array;
}

/** All throw KerberosError. None uses the network. */
export interface Acceptor {
  /** Verifies an AP-REQ with the keytab's keys for `service`. */
  accept: (keytab: string, service: string, token: Uint8Array) => AcceptedTicket;
  getMic: (context: Uint8Array, data: Uint8Array) => Uint8Array;
  verifyMic: (context: Uint8Array, data: Uint8Array, mic: Uint8Array) => boolean;
}

export interface Gssapi extends Acceptor {
  /** Logs in at a domain controller with the keytab, and returns that controller's Unix time in ms. Throws KerberosError. */
  logIn(keytab: string, principal: string): number;
}

/** Rejects with an Error whose message says what to install. */
export async function loadGssapi(library = GSSAPI_LIBRARY): Promise<Gssapi> {
  const koffi = await loadKoffi();
  try {
    return { ...acceptor(koffi, library), logIn: initiator(koffi) };
  } catch (cause) {
    throw new Error(`${library} cannot be loaded: install MIT Kerberos (libgssapi-krb5-2 or krb5-libs)`, {
      cause,
    });
  }
}

interface GssBuffer {
  length: number | bigint;
  value: unknown;
}

function acceptor(koffi: typeof Koffi, library: string): Acceptor {
  const gss = koffi.load(library);
  const withKeysOf = keySelector(koffi);
  const { pointer, struct, out, inout } = koffi;
  const [handle, uint] = ["void *", "uint32_t"];
  const bufferType = struct({ length: "size_t", value: handle });
  const bufferSetType = struct({ count: "size_t", elements: handle });
  const lucidType = struct({ version: uint, initiate: uint, endtime: uint });
  const buffer = pointer(bufferType);
  const oid = pointer(struct({ length: uint, elements: handle }));
  const oidSet = pointer(struct({ count: "size_t", elements: oid }));
  const store = pointer(
    struct({ count: uint, elements: pointer(struct({ key: "const char *", value: "const char *" })) }),
  );
  const [outHandle, inoutHandle, outInt] = [
    out(pointer(handle)),
    inout(pointer(handle)),
    out(pointer("int")),
  ];

  type Parameters = (string | ReturnType<typeof pointer> | ReturnType<typeof out>)[];
  const unchecked = (name: string, ...parameters: Parameters) =>
    gss.func(name, uint, [outInt, ...parameters]);
  const checked = (name: string, ...parameters: Parameters) => {
    const call = unchecked(name, ...parameters);
    return (...args: unknown[]): void => {
      const minor: [number] = [0];
      const major = call(minor, ...args) as number;
      // CONTINUE_NEEDED is a failure too: only DCE-style contexts take a second token.
      if (major !== 0) throw new KerberosError(describe(major, minor[0]), minor[0] - KRB5_BASE);
    };
  };
  const acquireCred = checked(
    "gss_acquire_cred_from",
    handle,
    uint,
    oidSet,
    "int",
    store,
    outHandle,
    handle,
    handle,
  );
  const acceptContext = checked(
    "gss_accept_sec_context",
    inoutHandle,
    handle,
    buffer,
    handle,
    outHandle,
    handle,
    out(buffer),
    handle,
    handle,
    handle,
  );
  const inquireContext = checked("gss_inquire_sec_context_by_oid", handle, oid, outHandle);
  const exportContext = checked("gss_export_sec_context", inoutHandle, out(buffer));
  const importContext = checked("gss_import_sec_context", buffer, outHandle);
  const getMic = checked("gss_get_mic", handle, uint, buffer, out(buffer));
  const verifyMic = unchecked("gss_verify_mic", handle, buffer, buffer, handle);
  const exportLucid = checked("gss_krb5_export_lucid_sec_context", inoutHandle, uint, outHandle);
  const displayName = checked("gss_display_name", handle, out(buffer), handle);
  const getAttribute = unchecked(
    "gss_get_name_attribute",
    handle,
    buffer,
    outInt,
    outInt,
    out(buffer),
    handle,
    inout(pointer("int")),
  );
  const displayStatus = unchecked(
    "gss_display_status",
    "int",
    "int",
    handle,
    inout(pointer(uint)),
    out(buffer),
  );
  const releaseBuffer = unchecked("gss_release_buffer", buffer);
  const releaseBufferSet = unchecked("gss_release_buffer_set", inoutHandle);
  const releaseName = unchecked("gss_release_name", inoutHandle);
  const releaseCred = unchecked("gss_release_cred", inoutHandle);
  const deleteContext = unchecked("gss_delete_sec_context", inoutHandle, handle);
  const freeLucid = unchecked("gss_krb5_free_lucid_sec_context", handle);

  const bufferOf = (value: Uint8Array): GssBuffer => ({ length: value.length, value });
  const oidOf = (hex: string) => ({ length: hex.length / 2, elements: Buffer.from(hex, "hex") });
  const copyOf = ({ length, value }: GssBuffer): Buffer =>
    Buffer.from(Number(length) === 0 ? [] : (koffi.decode(value, "uint8_t", Number(length)) as Uint8Array));

  /** A copy of what `fill` has the library allocate. */
  function output(fill: (into: GssBuffer) => unknown): Buffer {
    const into: GssBuffer = { length: 0, value: null };
    try {
      fill(into);
      return copyOf(into);
    } finally {
      releaseBuffer([0], into);
    }
  }

  function describe(major: number, minor: number): string {
    const text = (status: number, type: number) =>
      output((into) => displayStatus([0], status | 0, type, null, [0], into)).toString();
    const detail = minor === 0 ? "" : text(minor, StatusType.MECH_CODE);
    return detail === "" || detail === "Success" ? text(major, StatusType.GSS_CODE) : detail;
  }

  function sessionKeyOf(context: Out): Buffer {
    const set: Out = [null];
    inquireContext(context[0], oidOf(SESSION_KEY_OID), set);
    const { elements } = koffi.decode(set[0], bufferSetType) as { elements: unknown };
    const key = copyOf(koffi.decode(elements, bufferType) as GssBuffer);
    releaseBufferSet([0], set);
    return key;
  }

  function logonInfoOf(client: Out): Buffer | null {
    const authenticated: [number] = [0];
    const name = bufferOf(Buffer.from(LOGON_INFO));
    const info = output((into) => getAttribute([0], client[0], name, authenticated, [0], into, null, [-1]));
    return authenticated[0] !== 0 && info.length > 0 ? info : null;
  }

  /** Consumes the context. The lifetime that other calls report includes the allowed clock skew, which krb5.conf may set. */
  function endMsOf(context: Out): number {
    const lucid: Out = [null];
    exportLucid(context, 1, lucid);
    const { endtime } = koffi.decode(lucid[0], lucidType) as { endtime: number };
    freeLucid([0], lucid[0]);
    return endtime * 1_000;
  }

  function withContext<T>(exported: Uint8Array, use: (context: Out) => T): T {
    const context: Out = [null];
    importContext(bufferOf(exported), context);
    try {
      return use(context);
    } finally {
      if (context[0]) deleteContext([0], context, null);
    }
  }

  function accept(keytab: string, token: Uint8Array): AcceptedTicket {
    const [cred, context, client]: [Out, Out, Out] = [[null], [null], [null]];
    // No replay cache: it would not span nodes, and nodes forward WebDAV requests with their tokens. See docs/operating/domain.md.
    const elements = [
      { key: "keytab", value: keytab },
      { key: "rcache", value: "none:" },
    ];
    try {
      const mechanisms = { count: 1, elements: oidOf(KRB5_OID) };
      acquireCred(
        null,
        GSS_C_INDEFINITE,
        mechanisms,
        GSS_C_ACCEPT,
        { count: elements.length, elements },
        cred,
        null,
        null,
      );
      const reply = output((into) => {
        try {
          acceptContext(context, cred[0], bufferOf(token), null, client, null, into, null, null, null);
        } catch (error) {
          throw error instanceof KerberosError
            ? new KerberosError(error.message, error.code, copyOf(into))
            : error;
        }
      });
      const sessionKey = sessionKeyOf(context);
      const exported = output((into) => exportContext(context, into));
      return {
        reply,
        client: output((into) => displayName(client[0], into, null)).toString(),
        sessionKey,
        logonInfo: logonInfoOf(client),
        endMs: withContext(exported, endMsOf),
        context: exported,
      };
    } finally {
      if (context[0]) deleteContext([0], context, null);
      releaseCred([0], cred);
      releaseName([0], client);
    }
  }

  return {
    accept: (file, service, token) => withKeysOf(file, service, (keytab) => accept(keytab, token)),
    getMic: (exported, data) =>
      withContext(exported, ([context]) => output((into) => getMic(context, 0, bufferOf(data), into))),
    verifyMic: (exported, data, mic) =>
      withContext(
        exported,
        ([context]) => verifyMic([0], context, bufferOf(data), bufferOf(mic), null) === 0,
      ),
  };
}
