/** What GSS-API does not offer, from the system's libkrb5 (MIT): keytabs, a login at the controller, and error codes. Any call may block. */
import { threadId } from "node:worker_threads";
import type Koffi from "koffi";
import type { Out } from "./koffi.js";

const KRB5_LIBRARY = "libkrb5.so.3";
/** Larger than krb5_creds and krb5_keytab_entry. */
const STRUCT_BYTES = 512;
const KRB5_KT_END = -1_765_328_202;
/** It exists during one call. Such names are shared by the threads of a process. */
const SERVICE_KEYTAB = `MEMORY:holdfast-${threadId}`;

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
export const KRB5_BASE = -1_765_328_384;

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
export function keySelector(koffi: typeof Koffi) {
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

/** See `Gssapi.logIn`. */
export function initiator(koffi: typeof Koffi): (keytab: string, principal: string) => number {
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
