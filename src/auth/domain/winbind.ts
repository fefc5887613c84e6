/** The host's winbind, through Samba's libwbclient and `koffi`: it verifies NTLM responses, and translates names and SIDs. */
import type Koffi from "koffi";
import type { Scheduler } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { decodeSid, encodeSid } from "../../wire/sid.js";
import type { Account } from "../accounts.js";
import { AuthenticationError, NO_BYTES } from "../mechanism.js";
import type { NtlmResponse, TargetNames } from "../ntlm.js";
import { loadKoffi, type Out } from "./koffi.js";
import type { DomainUser } from "./pac.js";
import { Turns } from "./turns.js";

export const WINBIND_LIBRARY = "libwbclient.so.0";

/** From wbclient.h. */
const WbcErr = { SUCCESS: 0, WINBIND_NOT_AVAILABLE: 6, AUTH_ERROR: 10 } as const;
const WBC_AUTH_USER_LEVEL_RESPONSE = 3;
/** WBC_MSV1_0_ALLOW_SERVER_TRUST_ACCOUNT and ..._WORKSTATION_TRUST_ACCOUNT: computers log in too, as with Kerberos. */
const ALLOW_COMPUTERS = 0x820;
const WBC_AUTH_USER_INFO_GUEST = 1;
/** struct wbcDomainSid has the layout of a binary SID, padded to 15 sub-authorities; wbcSidWithAttr adds four bytes. */
const SID_BYTES = 68;
const SID_WITH_ATTRIBUTES_BYTES = 72;
/** By enum wbcSidType. */
const KINDS: Readonly<Record<number, Account["kind"]>> = {
  1: "user",
  2: "group",
  4: "alias",
  5: "well-known",
  9: "user",
};

const NO_CONTROLLER =
  /NO_LOGON_SERVERS|CONTROLLER_NOT_FOUND|TIMEOUT|UNREACHABLE|CONNECTION_|NETLOGON_NOT_STARTED/;
/** What a user has to know to get in again. An unknown name and a wrong password must stay alike. */
const ACCOUNT_STATUSES: ReadonlyMap<string, number> = new Map([
  ["NT_STATUS_ACCOUNT_RESTRICTION", 0xc000006e],
  ["NT_STATUS_INVALID_LOGON_HOURS", 0xc000006f],
  ["NT_STATUS_INVALID_WORKSTATION", 0xc0000070],
  ["NT_STATUS_PASSWORD_EXPIRED", 0xc0000071],
  ["NT_STATUS_ACCOUNT_DISABLED", 0xc0000072],
  ["NT_STATUS_ACCOUNT_EXPIRED", 0xc0000193],
  ["NT_STATUS_PASSWORD_MUST_CHANGE", 0xc0000224],
  ["NT_STATUS_ACCOUNT_LOCKED_OUT", 0xc0000234],
]);
const NOT_RUNNING = "winbind is not running on this host: start it";
const NOT_PRIVILEGED =
  "winbind denies the node's user its privileged socket: add that user to the group winbindd_priv (on RHEL and Fedora: wbpriv)";

type Bindings = ReturnType<typeof bind>;

/** Every method rejects with NOT_READY, in words for an operator, if winbind or the controller is not available. */
export class Winbind {
  private constructor(
    private readonly koffi: typeof Koffi,
    private readonly wbc: Bindings,
    private readonly turns: Turns,
  ) {}

  /** Rejects with an Error whose message says what to install. */
  static async load(scheduler: Scheduler, library = WINBIND_LIBRARY): Promise<Winbind> {
    const koffi = await loadKoffi();
    try {
      return new Winbind(koffi, bind(koffi, library), new Turns(scheduler, "winbind", noController));
    } catch (cause) {
      throw new Error(`${library} cannot be loaded: install winbind`, { cause });
    }
  }

  /** The names under which this host has joined its domain. */
  names(): Promise<TargetNames> {
    return this.turns.take(async () => {
      const details: Out = [null];
      if ((await call(this.wbc.interfaceDetails, details)) !== WbcErr.SUCCESS) throw unavailable(NOT_RUNNING);
      const { computer, domain, dnsDomain } = this.take<Record<string, string | null>>(
        details,
        this.wbc.details,
      );
      const dns = (dnsDomain ?? "").toLowerCase();
      return {
        computer: computer ?? "",
        domain: domain ?? "",
        dnsComputer: `${computer?.toLowerCase()}.${dns}`,
        dnsDomain: dns,
      };
    });
  }

  /** Resolves if a domain controller responds. */
  ping(): Promise<void> {
    return this.turns.take(async () => {
      const error: Out = [null];
      const result = await call(this.wbc.pingDc, null, error);
      if (result !== WbcErr.SUCCESS) throw noController(this.statusOf(result, error));
    });
  }

  /** Resolves if this process may have responses verified, and the host's account is valid. It makes winbind reconnect. */
  checkTrust(): Promise<void> {
    return this.turns.take(async () => {
      const error: Out = [null];
      const result = await call(this.wbc.checkTrust, null, error);
      if (result === WbcErr.SUCCESS) return;
      if (result !== WbcErr.AUTH_ERROR) throw unavailable(NOT_PRIVILEGED);
      throw unavailable(
        `the domain rejects this host's account (${this.statusOf(result, error)}): join it again`,
      );
    });
  }

  /** Rejects with AuthenticationError if the domain rejects the response. */
  verify({
    user,
    domain,
    workstation,
    serverChallenge,
    ntResponse,
  }: NtlmResponse): Promise<DomainUser & { readonly sessionBaseKey: Buffer }> {
    return this.turns.take(async () => {
      const rejected = (why: string) => new AuthenticationError("rejected", why, user);
      const [info, error]: [Out, Out] = [[null], [null]];
      const response = {
        challenge: serverChallenge,
        ntLength: ntResponse.length,
        nt: ntResponse,
        lmLength: 0,
        lm: null,
      };
      const parameters = {
        user,
        domain,
        workstation,
        flags: 0,
        control: ALLOW_COMPUTERS,
        level: WBC_AUTH_USER_LEVEL_RESPONSE,
        response,
      };
      const result = await call(this.wbc.authenticate, parameters, info, error);
      // The library reports a socket that it may not open as one that is not there.
      if (result === WbcErr.WINBIND_NOT_AVAILABLE && (await call(this.wbc.ping)) === WbcErr.SUCCESS)
        throw unavailable(NOT_PRIVILEGED);
      if (result !== WbcErr.SUCCESS) {
        const status = this.statusOf(result, error);
        if (NO_CONTROLLER.test(status)) throw noController(status);
        if (status === "NT_STATUS_ACCESS_DENIED") throw unavailable(NOT_PRIVILEGED);
        throw domainRejection(status, user);
      }
      const found = this.koffi.decode(info[0], this.wbc.userInfo) as UserInfo;
      const bytes = this.koffi.decode(
        found.sids,
        "uint8_t",
        found.sidCount * SID_WITH_ATTRIBUTES_BYTES,
      ) as Uint8Array;
      this.wbc.free(info[0]);
      if ((found.flags & WBC_AUTH_USER_INFO_GUEST) !== 0)
        throw rejected("the domain takes the user for a guest");
      const sids = Array.from(
        { length: found.sidCount },
        (_, i) => decodeSid(bytes, i * SID_WITH_ATTRIBUTES_BYTES)?.sid ?? [],
      );
      return {
        name: found.name,
        domain: found.domain,
        sids: sids.flat(),
        sessionBaseKey: Buffer.from(found.sessionKey),
      };
    });
  }

  /** Null also if no controller could be asked: winbind does not tell the two apart. */
  lookupSid(sid: string): Promise<Account | null> {
    return this.turns.take(async () => {
      const [domain, name, type]: [Out, Out, [number]] = [[null], [null], [0]];
      const bytes = Buffer.alloc(SID_BYTES);
      bytes.set(encodeSid(sid));
      if (!isFound(await call(this.wbc.lookupSid, bytes, domain, name, type))) return null;
      const names = { domain: this.takeString(domain), name: this.takeString(name) };
      const kind = KINDS[type[0]];
      return kind === undefined ? null : { sid, ...names, kind };
    });
  }

  /** The SID of a name; null as for `lookupSid`. */
  lookupName(domain: string, name: string): Promise<string | null> {
    return this.turns.take(async () => {
      const bytes = Buffer.alloc(SID_BYTES);
      if (name.includes("\0") || !isFound(await call(this.wbc.lookupName, domain, name, bytes, [0])))
        return null;
      return decodeSid(bytes)?.sid ?? null;
    });
  }

  private statusOf(result: number, error: Out): string {
    const status = error[0]
      ? this.take<{ text: string }>(error, this.wbc.errorInfo).text
      : `winbind error ${result}`;
    if (result === WbcErr.WINBIND_NOT_AVAILABLE) throw unavailable(NOT_RUNNING);
    return status;
  }

  private take<T>([pointer]: Out, type: Bindings["details"]): T {
    const value = this.koffi.decode(pointer, type) as T;
    this.wbc.free(pointer);
    return value;
  }

  private takeString([pointer]: Out): string {
    const text = this.koffi.decode(pointer, "char", -1) as string;
    this.wbc.free(pointer);
    return text;
  }
}

/** The domain has no account of that name. */
export class UnknownDomainUser extends AuthenticationError {}

/** `status`: as winbind names it. */
export function domainRejection(status: string, user: string): AuthenticationError {
  const why = `the domain rejects the login: ${status}`;
  const Rejection = status === "NT_STATUS_NO_SUCH_USER" ? UnknownDomainUser : AuthenticationError;
  return new Rejection("rejected", why, user, NO_BYTES, ACCOUNT_STATUSES.get(status));
}

interface UserInfo {
  readonly flags: number;
  readonly name: string;
  readonly domain: string;
  readonly sessionKey: Uint8Array;
  readonly sidCount: number;
  readonly sids: unknown;
}

function bind(koffi: typeof Koffi, library: string) {
  const wbc = koffi.load(library);
  const { array, struct, pointer, out } = koffi;
  const [text, handle, uint] = ["const char *", "void *", "uint32_t"];
  const response = struct({
    challenge: array("uint8_t", 8),
    ntLength: uint,
    nt: handle,
    lmLength: uint,
    lm: handle,
  });
  const parameters = struct({
    user: text,
    domain: text,
    workstation: text,
    flags: uint,
    control: uint,
    level: "int",
    response,
  });
  return {
    details: struct({
      version: uint,
      build: text,
      separator: "char",
      computer: text,
      domain: text,
      dnsDomain: text,
    }),
    errorInfo: struct({ status: uint, text }),
    userInfo: struct({
      flags: uint,
      name: text,
      principal: handle,
      fullName: handle,
      domain: text,
      dnsDomain: handle,
      accountFlags: uint,
      sessionKey: array("uint8_t", 16),
      lmSessionKey: array("uint8_t", 8),
      counts: array("uint16_t", 2),
      times: array("uint64_t", 6),
      paths: array(handle, 5),
      sidCount: uint,
      sids: handle,
    }),
    authenticate: wbc.func("wbcAuthenticateUserEx", "int", [
      pointer(parameters),
      out(pointer(handle)),
      out(pointer(handle)),
    ]),
    interfaceDetails: wbc.func("int wbcInterfaceDetails(_Out_ void **)"),
    ping: wbc.func("int wbcPing()"),
    pingDc: wbc.func("int wbcPingDc(const char *, _Out_ void **)"),
    checkTrust: wbc.func("int wbcCheckTrustCredentials(const char *, _Out_ void **)"),
    lookupSid: wbc.func("int wbcLookupSid(void *, _Out_ void **, _Out_ void **, _Out_ int *)"),
    lookupName: wbc.func("int wbcLookupName(const char *, const char *, void *, _Out_ int *)"),
    free: wbc.func("void wbcFreeMemory(void *)"),
  };
}

/** Calls on a thread of the pool. */
function call(target: { async(...args: unknown[]): void }, ...args: unknown[]): Promise<number> {
  return new Promise((resolve, reject) => {
    target.async(...args, (error: Error | null, result: number) => {
      // Until here the library has read from the arguments' buffers, which this reference has kept from the GC.
      args.length = 0;
      return error ? reject(error) : resolve(result);
    });
  });
}

function isFound(result: number): boolean {
  if (result === WbcErr.WINBIND_NOT_AVAILABLE) throw unavailable(NOT_RUNNING);
  return result === WbcErr.SUCCESS;
}

function noController(status: string): HoldfastError {
  return unavailable(
    `winbind reaches no domain controller (${status}): check DNS and the network, then wbinfo --ping-dc`,
  );
}

function unavailable(message: string): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_READY, message);
}
