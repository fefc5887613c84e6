/** The system's Kerberos libraries (MIT), called through `koffi`. Any call may block: a node makes them through kerberos-thread.ts. */
import { threadId } from "node:worker_threads";
import type Koffi from "koffi";

export const GSSAPI_LIBRARY = "libgssapi_krb5.so.2";
const KRB5_LIBRARY = "libkrb5.so.3";

export const KRB5_OID = "2a864886f712010202";
/** GSS_C_INQ_SSPI_SESSION_KEY. */
const SESSION_KEY_OID = "2a864886f7120102020505";
const LOGON_INFO = "urn:mspac:logon-info";

const GSS_C_ACCEPT = 2;
const GSS_C_INDEFINITE = 0xffff_ffff;
const StatusType = { GSS_CODE: 1, MECH_CODE: 2 } as const;
/** Larger than krb5_creds and krb5_keytab_entry. */
const STRUCT_BYTES = 512;
const KRB5_KT_END = -1_765_328_202;
/** It exists during one call. Such names are shared by the threads of a process. */
const SERVICE_KEYTAB = `MEMORY:holdfast-${threadId}`;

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

/** A failure in the library's words. */
export class KerberosError extends Error {
  /** `code`: the error code of RFC 4120 7.5.9, or a higher one of the library's. `token`: a KRB-ERROR for the client. */
  constructor(
    message: string,
    readonly code: number,
    readonly token: Uint8Array = new Uint8Array(),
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
    // No replay cache: it would not span nodes, and nodes forward WebDAV requests with their tokens. See docs/domain.md.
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

/** libkrb5, with a context for each use. */
function bindKrb5(koffi: typeof Koffi) {
  const krb5 = koffi.load(KRB5_LIBRARY);
  const initContext = krb5.func("int krb5_init_context(_Out_ void **)");
  const errorMessage = krb5.func("void *krb5_get_error_message(void *, int)");
  const freeMessage = krb5.func("void krb5_free_error_message(void *, void *)");
  const freeContext = krb5.func("void krb5_free_context(void *)");

  /** `check` throws for a code that is not zero. */
  function inContext<T>(use: (context: unknown, check: (code: number) => void) => T): T {
    const context: Out = [null];
    const check = (code: number): void => {
      if (code === 0) return;
      const message: unknown = errorMessage(context[0], code);
      const text = koffi.decode(message, "char", -1) as string;
      freeMessage(context[0], message);
      throw new KerberosError(text, code - KRB5_BASE);
    };
    check(initContext(context));
    try {
      return use(context[0], check);
    } finally {
      freeContext(context[0]);
    }
  }
  return {
    krb5,
    inContext,
    resolveKeytab: krb5.func("int krb5_kt_resolve(void *, const char *, _Out_ void **)"),
    closeKeytab: krb5.func("int krb5_kt_close(void *, void *)"),
  };
}

/**
 * Gives `use` the name of a keytab that has only the file's keys for `service`, on whatever host. An acceptor name would
 * select the same keys, but for that the library looks up this host's name in DNS.
 */
function keySelector(koffi: typeof Koffi) {
  const { krb5, inContext, resolveKeytab, closeKeytab } = bindKrb5(koffi);
  const startReading = krb5.func("int krb5_kt_start_seq_get(void *, void *, _Out_ void **)");
  const nextEntry = krb5.func("int krb5_kt_next_entry(void *, void *, void *, _Inout_ void **)");
  const endReading = krb5.func("int krb5_kt_end_seq_get(void *, void *, _Inout_ void **)");
  const addEntry = krb5.func("int krb5_kt_add_entry(void *, void *, void *)");
  const freeEntry = krb5.func("int krb5_free_keytab_entry_contents(void *, void *)");
  const unparseName = krb5.func("int krb5_unparse_name(void *, void *, _Out_ void **)");
  const freeName = krb5.func("void krb5_free_unparsed_name(void *, void *)");
  const entryHead = koffi.struct({ magic: "int", principal: "void *" });

  return <T>(file: string, service: string, use: (keytab: string) => T): T =>
    inContext((context, check) => {
      const [source, target, cursor]: [Out, Out, Out] = [[null], [null], [null]];
      const entry = Buffer.alloc(STRUCT_BYTES);
      const isWanted = () => {
        const name: Out = [null];
        check(
          unparseName(context, (koffi.decode(entry, entryHead) as { principal: unknown }).principal, name),
        );
        const text = koffi.decode(name[0], "char", -1) as string;
        freeName(context, name[0]);
        return text.startsWith(`${service}/`);
      };
      try {
        check(resolveKeytab(context, `FILE:${file}`, source));
        check(resolveKeytab(context, SERVICE_KEYTAB, target));
        check(startReading(context, source[0], cursor));
        for (let code: number; (code = nextEntry(context, source[0], entry, cursor)) !== KRB5_KT_END; ) {
          check(code);
          try {
            if (isWanted()) check(addEntry(context, target[0], entry));
          } finally {
            freeEntry(context, entry);
          }
        }
        return use(SERVICE_KEYTAB);
      } finally {
        if (cursor[0]) endReading(context, source[0], cursor);
        for (const [keytab] of [source, target]) if (keytab) closeKeytab(context, keytab);
      }
    });
}

function initiator(koffi: typeof Koffi): Gssapi["logIn"] {
  const { krb5, inContext, resolveKeytab, closeKeytab } = bindKrb5(koffi);
  const parseName = krb5.func("int krb5_parse_name(void *, const char *, _Out_ void **)");
  const getCreds = krb5.func(
    "int krb5_get_init_creds_keytab(void *, void *, void *, void *, int, const char *, void *)",
  );
  const timeOfDay = krb5.func("int krb5_timeofday(void *, _Out_ uint32_t *)");
  const freeCreds = krb5.func("void krb5_free_cred_contents(void *, void *)");
  const freePrincipal = krb5.func("void krb5_free_principal(void *, void *)");

  return (file, name) =>
    inContext((context, check) => {
      const [principal, keytab]: [Out, Out] = [[null], [null]];
      try {
        check(parseName(context, name, principal));
        check(resolveKeytab(context, `FILE:${file}`, keytab));
        const creds = Buffer.alloc(STRUCT_BYTES);
        check(getCreds(context, creds, principal[0], keytab[0], 0, null, null));
        freeCreds(context, creds);
        // The library has set this context's clock by the controller's response.
        const seconds: [number] = [0];
        check(timeOfDay(context, seconds));
        return seconds[0] * 1_000;
      } finally {
        if (keytab[0]) closeKeytab(context, keytab[0]);
        freePrincipal(context, principal[0]);
      }
    });
}
