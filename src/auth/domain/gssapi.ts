/** The system's Kerberos libraries (MIT), called through `koffi`. */
import type Koffi from "koffi";

export const GSSAPI_LIBRARY = "libgssapi_krb5.so.2";
const KRB5_LIBRARY = "libkrb5.so.3";

export const KRB5_OID = "2a864886f712010202";
/** GSS_C_NT_HOSTBASED_SERVICE and GSS_C_INQ_SSPI_SESSION_KEY. */
const HOSTBASED_SERVICE_OID = "2a864886f71201020104";
const SESSION_KEY_OID = "2a864886f7120102020505";
const LOGON_INFO = "urn:mspac:logon-info";

const GSS_C_ACCEPT = 2;
const GSS_C_INDEFINITE = 0xffff_ffff;
const StatusType = { GSS_CODE: 1, MECH_CODE: 2 } as const;
/** Larger than krb5_creds, whose fields are not read. */
const CREDS_BYTES = 512;

/** A ticket that the library has verified. */
export interface AcceptedTicket {
  /** The AP-REP; empty if the client wants none. */
  readonly reply: Buffer;
  /** The client's Kerberos name. */
  readonly client: string;
  readonly sessionKey: Buffer;
  /** Null if there is no PAC, or its signature is not valid. */
  readonly logonInfo: Buffer | null;
  /** Unix time. */
  readonly endMs: number;
}

/** A failure in the library's words. */
export class KerberosError extends Error {
  /** `code`: the error code of RFC 4120 7.5.9, or a higher one of the library's. */
  constructor(
    message: string,
    readonly code: number,
  ) {
    super(message);
  }
}

/** The codes that get advice of their own. */
export const KerberosCode = {
  PRINCIPAL_UNKNOWN: 6,
  PREAUTH_FAILED: 24,
  BAD_INTEGRITY: 31,
  TICKET_EXPIRED: 32,
  TICKET_NOT_YET_VALID: 33,
  NOT_US: 35,
  SKEW: 37,
  BAD_KEY_VERSION: 44,
  NO_KEY: 45,
} as const;
/** ERROR_TABLE_BASE_krb5. */
const KRB5_BASE = -1_765_328_384;

/** Both throw KerberosError. */
export interface Gssapi {
  /** Verifies an AP-REQ with the keytab's keys for `service`. It reads the keytab, and uses no network. */
  accept(keytab: string, service: string, token: Buffer): AcceptedTicket;
  /** Logs in at a domain controller with the keytab, and returns that controller's Unix time in ms. It blocks: not for a node. */
  logIn(keytab: string, principal: string): number;
}

/** Rejects with an Error whose message says what to install. */
export async function loadGssapi(library = GSSAPI_LIBRARY): Promise<Gssapi> {
  const koffi = await loadKoffi();
  try {
    return { accept: acceptor(koffi, library), logIn: initiator(koffi) };
  } catch (cause) {
    throw new Error(`${library} cannot be loaded: install MIT Kerberos (libgssapi-krb5-2 or krb5-libs)`, {
      cause,
    });
  }
}

export async function loadKoffi(): Promise<typeof Koffi> {
  try {
    return (await import("koffi")).default;
  } catch (cause) {
    throw new Error("the package koffi is missing: install Holdfast with its optional dependencies", {
      cause,
    });
  }
}

/** A pointer that the library fills in. */
type Out = [unknown];

interface GssBuffer {
  length: number | bigint;
  value: unknown;
}

function acceptor(koffi: typeof Koffi, library: string): Gssapi["accept"] {
  const gss = koffi.load(library);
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
  const importName = checked("gss_import_name", buffer, oid, outHandle);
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
  const exportContext = checked("gss_krb5_export_lucid_sec_context", inoutHandle, uint, outHandle);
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

  const bufferOf = (value: Buffer): GssBuffer => ({ length: value.length, value });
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
    exportContext(context, 1, lucid);
    const { endtime } = koffi.decode(lucid[0], lucidType) as { endtime: number };
    freeLucid([0], lucid[0]);
    return endtime * 1_000;
  }

  return (keytab, service, token) => {
    const [acceptorName, cred, context, client]: [Out, Out, Out, Out] = [[null], [null], [null], [null]];
    // No replay cache: it would not span nodes, and nodes forward WebDAV requests with their tokens. See docs/domain.md.
    const elements = [
      { key: "keytab", value: `FILE:${keytab}` },
      { key: "rcache", value: "none:" },
    ];
    try {
      // A service name without a host matches that service on any host.
      importName(bufferOf(Buffer.from(service)), oidOf(HOSTBASED_SERVICE_OID), acceptorName);
      const mechanisms = { count: 1, elements: oidOf(KRB5_OID) };
      acquireCred(
        acceptorName[0],
        GSS_C_INDEFINITE,
        mechanisms,
        GSS_C_ACCEPT,
        { count: elements.length, elements },
        cred,
        null,
        null,
      );
      const reply = output((into) =>
        acceptContext(context, cred[0], bufferOf(token), null, client, null, into, null, null, null),
      );
      return {
        reply,
        client: output((into) => displayName(client[0], into, null)).toString(),
        sessionKey: sessionKeyOf(context),
        logonInfo: logonInfoOf(client),
        endMs: endMsOf(context),
      };
    } finally {
      if (context[0]) deleteContext([0], context, null);
      releaseCred([0], cred);
      releaseName([0], client);
      releaseName([0], acceptorName);
    }
  };
}

function initiator(koffi: typeof Koffi): Gssapi["logIn"] {
  const krb5 = koffi.load(KRB5_LIBRARY);
  const initContext = krb5.func("int krb5_init_context(_Out_ void **)");
  const parseName = krb5.func("int krb5_parse_name(void *, const char *, _Out_ void **)");
  const resolveKeytab = krb5.func("int krb5_kt_resolve(void *, const char *, _Out_ void **)");
  const getCreds = krb5.func(
    "int krb5_get_init_creds_keytab(void *, void *, void *, void *, int, const char *, void *)",
  );
  const timeOfDay = krb5.func("int krb5_timeofday(void *, _Out_ uint32_t *)");
  const errorMessage = krb5.func("void *krb5_get_error_message(void *, int)");
  const freeMessage = krb5.func("void krb5_free_error_message(void *, void *)");
  const freeCreds = krb5.func("void krb5_free_cred_contents(void *, void *)");
  const freePrincipal = krb5.func("void krb5_free_principal(void *, void *)");
  const closeKeytab = krb5.func("int krb5_kt_close(void *, void *)");
  const freeContext = krb5.func("void krb5_free_context(void *)");

  return (file, name) => {
    const [context, principal, keytab]: [Out, Out, Out] = [[null], [null], [null]];
    const check = (code: number): void => {
      if (code === 0) return;
      const message: unknown = errorMessage(context[0], code);
      const text = koffi.decode(message, "char", -1) as string;
      freeMessage(context[0], message);
      throw new KerberosError(text, code - KRB5_BASE);
    };
    check(initContext(context));
    try {
      check(parseName(context[0], name, principal));
      check(resolveKeytab(context[0], `FILE:${file}`, keytab));
      const creds = Buffer.alloc(CREDS_BYTES);
      check(getCreds(context[0], creds, principal[0], keytab[0], 0, null, null));
      freeCreds(context[0], creds);
      // The library has set this context's clock by the controller's response.
      const seconds: [number] = [0];
      check(timeOfDay(context[0], seconds));
      return seconds[0] * 1_000;
    } finally {
      if (keytab[0]) closeKeytab(context[0], keytab[0]);
      freePrincipal(context[0], principal[0]);
      freeContext(context[0]);
    }
  };
}
