/** An Active Directory domain as a node uses it. Whatever is wrong with it is reported, and never keeps local users out. */
import { createHash } from "node:crypto";
import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { WellKnownSid } from "../../wire/sid.js";
import type { Account, Accounts } from "../accounts.js";
import type { HostIds } from "../host/host-ids.js";
import { IMPLICIT_SIDS, PrincipalList } from "../identity.js";
import {
  AuthenticationError,
  type DomainLogin,
  type Established,
  type Mechanism,
  type Mic,
} from "../mechanism.js";
import type { NtlmResponse, PassThrough, TargetNames } from "../ntlm.js";
import { POLL_INTERVAL_MS } from "../users/settled.js";
import { KRB5_OID } from "./gssapi.js";
import { KerberosThread } from "./kerberos-thread.js";
import { type KeytabEntry, readKeytab } from "./keytab.js";
import { KerberosCode, KerberosError } from "./krb5.js";
import { type DomainUser, readLogonInfo } from "./pac.js";
import { UnknownDomainUser, Winbind } from "./winbind.js";
import { type Condition, conditionIf } from "../../wire/conditions.js";

/** The Kerberos services of SMB and WebDAV. */
export type Service = "cifs" | "HTTP";

/** The section `domain` of the configuration, and the services that the node runs. */
export interface DomainSettings {
  /** The NetBIOS name. */
  readonly name: string;
  readonly keytab?: string | undefined;
  readonly winbind: boolean;
  readonly administrators?: readonly string[] | undefined;
  readonly services: readonly Service[];
}

/** Windows lists Kerberos first under this OID, which has a wrong byte (MS-SPNG, appendix A). */
const MS_KRB5_OID = "2a864882f712010202";
const PING_EVERY_MS = 5_000;

export class Domain implements Accounts {
  /** Null without `domain.winbind`. */
  readonly passThrough: PassThrough | null;
  private readonly administrators: PrincipalList;
  private readonly problemOf = { kerberos: "", winbind: "" };
  private readonly stops: (() => void)[] = [];
  private thread: KerberosThread | null = null;
  private winbind: Winbind | null = null;
  /** Those for which the keytab has usable keys. */
  private services: readonly Service[] = [];
  private keys: readonly KeytabEntry[] = [];
  private targetNames: TargetNames | null = null;

  private constructor(
    private readonly settings: DomainSettings,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
    private readonly hostIds: HostIds | undefined,
  ) {
    this.administrators = new PrincipalList(settings.administrators ?? []);
    this.passThrough = settings.winbind
      ? {
          targetNames: () => this.targetNames,
          isNamedBy: (response) => this.isNamedBy(response),
          verify: (response) => this.verify(response),
        }
      : null;
  }

  /** Never rejects, and does not wait for winbind. */
  static async open(
    settings: DomainSettings,
    runtime: Domain["runtime"],
    hostIds?: HostIds,
  ): Promise<Domain> {
    const domain = new Domain(settings, runtime, hostIds);
    if (settings.keytab !== undefined) await domain.watchKeytab(settings.keytab);
    if (settings.winbind) await domain.watchWinbind();
    return domain;
  }

  close(): void {
    for (const stop of this.stops) stop();
    this.thread?.close();
  }

  /** What keeps users of the domain out now. */
  conditions(): Condition[] {
    return Object.values(this.problemOf).flatMap((problem) => conditionIf("DOMAIN_FAULT", problem));
  }

  /** Null while tickets for this service cannot be accepted. */
  kerberos(service: Service): Mechanism | null {
    const { thread } = this;
    if (thread === null || !this.services.includes(service)) return null;
    return {
      oids: [MS_KRB5_OID, KRB5_OID],
      begin: () => ({ step: (token) => this.accept(thread, service, token) }),
    };
  }

  async lookupSid(sid: string): Promise<Account | null> {
    if (!this.settings.winbind || !isDomainSid(sid)) return null;
    return (await this.needWinbind().lookupSid(sid)) ?? this.notFound();
  }

  async lookupName(text: string): Promise<Account | null> {
    if (!this.settings.winbind) return null;
    const sid = await this.needWinbind().lookupName(...splitName(text, this.settings.name));
    return sid === null ? this.notFound() : this.lookupSid(sid);
  }

  private notFound(): null {
    if (this.problemOf.winbind === "") return null;
    throw new HoldfastError(ErrorCode.NOT_READY, this.problemOf.winbind);
  }

  private needWinbind(): Winbind {
    if (this.winbind !== null) return this.winbind;
    throw new HoldfastError(ErrorCode.NOT_READY, this.problemOf.winbind);
  }

  private async accept(thread: KerberosThread, service: Service, token: Buffer): Promise<Established> {
    const { clock } = this.runtime;
    const keys = keyNameFor(service, this.keys);
    const ticket = await thread.call("accept", this.settings.keytab ?? "", keys, token).catch(failLogin);
    if (ticket.logonInfo === null)
      throw new AuthenticationError(
        "rejected",
        "the ticket has no signed PAC: the realm must be Active Directory",
        ticket.client,
      );
    const login = this.loginOf(
      readLogonInfo(Buffer.from(ticket.logonInfo)),
      clock.monotonicMs() + ticket.endMs - clock.wallMs(),
    );
    const mic: Mic = {
      sign: async (data) => Buffer.from(await thread.call("getMic", ticket.context, data).catch(failLogin)),
      verify: (data, code) => thread.call("verifyMic", ticket.context, data, code).catch(failLogin),
    };
    return { login, token: Buffer.from(ticket.reply), sessionKey: Buffer.from(ticket.sessionKey), mic };
  }

  private isNamedBy({ user, domain }: NtlmResponse): boolean {
    const named = (domain || (user.split("@")[1] ?? "")).toLowerCase();
    return named !== "" && [this.settings.name.toLowerCase(), this.targetNames?.dnsDomain].includes(named);
  }

  private async verify(response: NtlmResponse): ReturnType<PassThrough["verify"]> {
    try {
      const user = await this.needWinbind().verify(response);
      // winbind also knows the accounts in the host's own passdb, which are not the same at every node.
      if (this.targetNames === null || user.domain.toUpperCase() === this.targetNames.computer.toUpperCase())
        throw new AuthenticationError("rejected", "unknown user", response.user);
      return { login: this.loginOf(user, Number.POSITIVE_INFINITY), sessionBaseKey: user.sessionBaseKey };
    } catch (error) {
      // The response covers the domain's name, so asking again with the right one would count as a wrong password.
      if (error instanceof UnknownDomainUser && response.domain !== "" && !this.isNamedBy(response)) {
        const advice = `the client has named the domain ${response.domain}; log in as ${this.settings.name}\\${response.user}`;
        throw new AuthenticationError("rejected", `${error.message}: ${advice}`, response.user);
      }
      throw error instanceof HoldfastError
        ? new AuthenticationError("unavailable", error.message, response.user)
        : error;
    }
  }

  private loginOf(user: DomainUser, expiresMs: number): DomainLogin {
    const name = `${user.domain}\\${user.name}`;
    const [sid = ""] = user.sids;
    if (!isDomainSid(sid))
      throw new AuthenticationError("rejected", `${sid} is not the SID of a domain account`, name);
    // BUILTIN groups are a host's own: only domain.administrators makes an administrator here.
    const sids = [
      ...new Set([...user.sids.filter((each) => !each.startsWith("S-1-5-32-")), ...IMPLICIT_SIDS]),
    ];
    const { hostIds } = this;
    const identity = {
      name: `sid:${sid}`,
      sids,
      groups: [],
      ...(hostIds && { hostIds: () => hostIds.ofDomainUser(name, sid) }),
    };
    if (this.administrators.includes(identity)) sids.push(WellKnownSid.BUILTIN_ADMINISTRATORS);
    const credential = createHash("sha256").update(sids.join()).digest("hex");
    return { by: "domain", name, principal: identity.name, credential, identity, expiresMs };
  }

  private async watchKeytab(file: string): Promise<void> {
    const note = (problem: string) => this.note("kerberos", problem && `Kerberos: ${problem}`);
    try {
      this.thread = await KerberosThread.start(this.runtime.scheduler);
    } catch (error) {
      return note(`${(error as Error).message}, then restart the node`);
    }
    const check = async () => {
      const { services, problem, entries } = await readKeytab(file).then(
        (found) => ({ ...usableServices(file, found, this.settings.services), entries: found }),
        (error: Error) => ({ services: [], problem: error.message, entries: [] }),
      );
      this.keys = entries;
      this.services = services;
      note(problem);
    };
    await check();
    this.stops.push(every(this.runtime.scheduler, POLL_INTERVAL_MS, check));
  }

  private async watchWinbind(): Promise<void> {
    const note = (problem: string) => this.note("winbind", problem && `NTLM for domain users: ${problem}`);
    const winbind = await Winbind.load(this.runtime.scheduler).catch((error: Error) =>
      note(`${error.message}, then restart the node`),
    );
    if (!winbind) return;
    this.winbind = winbind;
    const check = async () => {
      try {
        this.targetNames = checkJoined(await winbind.names(), this.settings.name);
        await winbind.ping();
        note("");
      } catch (error) {
        note((error as Error).message);
      }
    };
    void check();
    this.stops.push(every(this.runtime.scheduler, PING_EVERY_MS, check));
  }

  private note(part: "kerberos" | "winbind", problem: string): void {
    if (problem === this.problemOf[part]) return;
    this.problemOf[part] = problem;
    if (problem === "") this.runtime.log.info({ part }, "users of the domain can log in again");
    else this.runtime.log.warn({ part }, problem);
  }
}

/** Under which service's name a keytab has the keys for `service`. Active Directory takes `cifs/` for an alias of `host/`. */
export function keyNameFor(service: Service, entries: readonly KeytabEntry[]): string {
  const has = (name: string) => entries.some((entry) => entry.service === name);
  return service === "cifs" && !has("cifs") ? (["host", "HOST"].find(has) ?? service) : service;
}

/**
 * Which of the wanted services a keytab can serve. HTTP needs keys of its own. An SMB client sends its ticket in the clear, the
 * service name in a ticket is not protected, and HTTP asks for no proof of the session key: with a shared key, an eavesdropper
 * could replay an SMB login to WebDAV.
 */
export function usableServices(
  file: string,
  entries: readonly KeytabEntry[],
  wanted: readonly Service[],
): { readonly services: Service[]; readonly problem: string } {
  const present = wanted.filter((service) =>
    entries.some((entry) => entry.service === keyNameFor(service, entries)),
  );
  const otherKeys = new Set(
    entries.filter(({ service }) => service !== "" && service !== "HTTP").map(({ keyDigest }) => keyDigest),
  );
  if (
    present.includes("HTTP") &&
    entries.some(({ service, keyDigest }) => service === "HTTP" && otherKeys.has(keyDigest))
  )
    return {
      services: present.filter((service) => service !== "HTTP"),
      problem: `keytab ${file} has the same key for HTTP/ as for another service, so WebDAV accepts no tickets: give HTTP/ an account of its own`,
    };
  // WebDAV may do without Kerberos where SMB has it.
  const [required] = wanted;
  const problem =
    required === undefined || present.includes(required)
      ? ""
      : `keytab ${file} has no key for ${required}/NAME: export that principal into it`;
  return { services: present, problem };
}

/** Throws unless winbind has joined the configured domain. */
export function checkJoined(names: TargetNames, domain: string): TargetNames {
  if (names.domain.toUpperCase() === domain.toUpperCase()) return names;
  throw new Error(
    `winbind is in the domain ${names.domain}, not in ${domain}: correct domain.name, or join the host to ${domain}`,
  );
}

/** Domain and name of `DOMAIN\name`, `name@dns.domain` or `name`. */
export function splitName(text: string, defaultDomain: string): [domain: string, name: string] {
  const separator = text.indexOf("\\");
  if (separator >= 0) return [text.slice(0, separator), text.slice(separator + 1)];
  return [text.includes("@") ? "" : defaultDomain, text];
}

function isDomainSid(sid: string): boolean {
  return /^S-1-5-21(-\d+){4}$/.test(sid);
}

function failLogin(error: unknown): never {
  if (error instanceof KerberosError)
    throw new AuthenticationError("rejected", whyRejected(error), "", Buffer.from(error.token));
  throw error instanceof HoldfastError ? new AuthenticationError("unavailable", error.message) : error;
}

function whyRejected({ code, message }: KerberosError): string {
  switch (code) {
    case KerberosCode.SKEW:
    case KerberosCode.TICKET_NOT_YET_VALID:
    case KerberosCode.TICKET_EXPIRED:
      return `Kerberos: ${message}: synchronize the clocks of this host, the client and the domain controller`;
    case KerberosCode.BAD_INTEGRITY:
    case KerberosCode.NOT_US:
    case KerberosCode.BAD_KEY_VERSION:
    case KerberosCode.NO_KEY:
      // The advice comes first, since the log truncates the library's long messages.
      return `Kerberos: the keytab lacks this ticket's key, export it again: ${message}`;
    default:
      return `Kerberos: ${message}`;
  }
}
