/** Which mechanisms each protocol offers. Ask for each exchange: Kerberos comes and goes with its keytab. */
import { utf8OrLatin1 } from "../wire/legacy-text.js";
import type { Domain } from "./domain/domain.js";
import { AuthenticationError, type Login, type Mechanism, NO_BYTES } from "./mechanism.js";
import { ntlm, type NtlmParts } from "./ntlm.js";
import { spnego } from "./spnego.js";
import type { GuessGuard } from "./users/guess-guard.js";
import type { User, Users } from "./users/users.js";

/** What protocols use of a domain. */
export type DomainMechanisms = Pick<Domain, "kerberos" | "passThrough">;

/** For SPNEGO in SMB, the preferred one first. */
export function smbMechanisms(
  parts: Omit<NtlmParts, "passThrough"> & { readonly domain?: DomainMechanisms | undefined },
): Mechanism[] {
  const { name, runtime, users, guard, domain } = parts;
  const kerberos = domain?.kerberos("cifs");
  return [
    ...(kerberos ? [kerberos] : []),
    ntlm({ name, runtime, users, guard, passThrough: domain?.passThrough }),
  ];
}

/** HTTP's `Negotiate` (RFC 4559); null where Kerberos is not available. NTLM would tie a login to a connection, which proxies share. */
export function negotiate(domain: DomainMechanisms | undefined): Mechanism | null {
  const kerberos = domain?.kerberos("HTTP");
  return kerberos ? spnego([kerberos]) : null;
}

/** HTTP's `Basic` (RFC 7617): the token is `name:password`, where one of the user's tokens may be the password. */
export function basic(users: Users, guard: GuessGuard): Mechanism {
  return singleStep(guard, async (token) => {
    // Older clients send Latin-1, whatever they are asked for.
    const pair = utf8OrLatin1(token);
    const colon = pair.indexOf(":");
    if (colon < 1) throw new AuthenticationError("rejected", "no user name");
    const name = pair.slice(0, colon);
    const login = await users.login(name, pair.slice(colon + 1));
    if (login === null) throw new AuthenticationError("rejected", whyRejected(users.find(name)), name);
    return login;
  });
}

/** HTTP's `Bearer` (RFC 6750): a token of `holdfast users token`. */
export function bearer(users: Users, guard: GuessGuard): Mechanism {
  return singleStep(guard, async (token) => {
    const login = users.byToken(token.toString());
    if (login === null) throw new AuthenticationError("rejected", "unknown token");
    return login;
  });
}

function singleStep(guard: GuessGuard, verify: (token: Buffer) => Promise<Login>): Mechanism {
  return {
    oids: [],
    begin: (address) => ({
      step: async (token) => ({
        login: await guard.attempt(address, () => verify(token)),
        token: NO_BYTES,
        sessionKey: NO_BYTES,
      }),
    }),
  };
}

function whyRejected(user: User | null): string {
  if (user === null) return "unknown user";
  if (user.password !== null) return "wrong password";
  return user.ntHash === null ? "the user has no password" : "the user has a password for SMB only";
}
