/** The part of the Local Security Authority (MS-LSAD, MS-LSAT) by which clients turn the SIDs of an ACL into names, and back. */
import type { Account, Accounts } from "../../../auth/accounts.js";
import { type Identity, sidOfPrincipal } from "../../../auth/identity.js";
import { limits } from "../../../wire/limits.js";
import { encodeSid } from "../../../wire/sid.js";
import { SmbError } from "../wire/errors.js";
import { STATUS_INVALID_PARAMETER, STATUS_SUCCESS } from "../wire/status.js";
import { countedString, NdrReader, POINTER, uint32s } from "./ndr.js";

/** Of one lookup. */
export const LOOKUPS_MAX = 1000;

const STATUS_SOME_NOT_MAPPED = 0x107;
const STATUS_NONE_MAPPED = 0xc0000073;
const POLICY_PRIMARY_DOMAIN_INFORMATION = 3;
const POLICY_ACCOUNT_DOMAIN_INFORMATION = 5;
const NO_DOMAIN = 0xffffffff;
const HANDLE_BYTES = 20;
/** Nothing is kept for a policy handle, so all are the same. */
const POLICY_HANDLE = uint32s(0, 1, 0, 0, 0);

/** SID_NAME_USE (MS-LSAT 2.2.13). */
const USE = { user: 1, group: 2, alias: 4, "well-known": 5, unknown: 8 } as const;

/** Who asks, and whom. */
export interface Lsa {
  readonly accounts: Accounts;
  readonly identity: Identity;
}

/** A structure, and what its pointers refer to. That follows all structures of an array. */
type Element = readonly [fixed: Buffer, ...deferred: Buffer[]];

/** A count, a pointer and `rest`; then the conformant array. */
function arrayOf(elements: readonly Element[], ...rest: number[]): Buffer {
  if (elements.length === 0) return uint32s(0, 0, ...rest);
  return Buffer.concat([
    uint32s(elements.length, POINTER, ...rest, elements.length),
    ...elements.map(([fixed]) => fixed),
    ...elements.flatMap(([, ...deferred]) => deferred),
  ]);
}

/** RPC_SID. */
function sidOf(sid: string): Buffer {
  const bytes = encodeSid(sid);
  return Buffer.concat([uint32s(bytes.readUInt8(1)), bytes]);
}

function split(sid: string): { readonly domain: string; readonly rid: number } {
  const at = sid.lastIndexOf("-");
  return { domain: sid.slice(0, at), rid: Number(sid.slice(at + 1)) };
}

/** LSAPR_TRUST_INFORMATION, which the two policy classes equal. */
function domainOf(name: string, sid: string | null): Element {
  const [head, characters] = countedString(name);
  return [
    Buffer.concat([head, uint32s(sid === null ? 0 : POINTER)]),
    characters,
    ...(sid === null ? [] : [sidOf(sid)]),
  ];
}

/** The output of any lookup: the domains referred to, an entry for each account, how many are known, and the status. */
function translated(
  found: readonly (Account | null)[],
  entryOf: (account: Account | null, domainIndex: number) => Element,
): Buffer {
  const known = found.filter((account) => account !== null);
  const domains = new Map(known.map(({ sid, domain }) => [split(sid).domain, domain]));
  const sids = [...domains.keys()];
  const entries = found.map((account) =>
    entryOf(account, account === null ? NO_DOMAIN : sids.indexOf(split(account.sid).domain)),
  );
  const status =
    known.length === found.length
      ? STATUS_SUCCESS
      : known.length > 0
        ? STATUS_SOME_NOT_MAPPED
        : STATUS_NONE_MAPPED;
  return Buffer.concat([
    uint32s(POINTER),
    arrayOf(
      [...domains].map(([sid, name]) => domainOf(name, sid)),
      domains.size,
    ),
    arrayOf(entries),
    uint32s(known.length, status),
  ]);
}

function countOf(input: NdrReader): number {
  const count = input.uint32();
  if (count > LOOKUPS_MAX) throw new SmbError(STATUS_INVALID_PARAMETER);
  return count;
}

/** One at a time: each may take a thread that waits for the domain. */
async function lookUpEach(
  keys: readonly string[],
  lookUp: (key: string) => Promise<Account | null>,
): Promise<(Account | null)[]> {
  const found: (Account | null)[] = [];
  for (const key of keys)
    found.push(key === "" || key.length > limits.labelBytesMax ? null : await lookUp(key));
  return found;
}

/** MS-LSAT 3.1.4.11, and with `flags` 3.1.4.10. */
async function lookupSids(input: NdrReader, { accounts }: Lsa, ...flags: number[]): Promise<Buffer> {
  input.skip(HANDLE_BYTES + 4);
  const pointers = Array.from({ length: input.uint32() === 0 ? 0 : countOf(input) }, () => input.uint32());
  const sids = pointers.map((pointer) => (pointer === 0 ? "" : input.sid()));
  return translated(await lookUpEach(sids, (sid) => accounts.lookupSid(sid)), (account, domainIndex) => {
    const [head, characters] = countedString(account?.name ?? "");
    return [
      Buffer.concat([uint32s(USE[account?.kind ?? "unknown"]), head, uint32s(domainIndex, ...flags)]),
      characters,
    ];
  });
}

/** MS-LSAT 3.1.4.8, 3.1.4.7 and 3.1.4.6. The last returns whole SIDs, the others RIDs. */
async function lookupNames(input: NdrReader, { accounts }: Lsa, version: 1 | 2 | 3): Promise<Buffer> {
  input.skip(HANDLE_BYTES + 4);
  const present = Array.from({ length: countOf(input) }, () => input.countedStringHead());
  const names = present.map((isPresent) => (isPresent ? input.string() : ""));
  return translated(await lookUpEach(names, (name) => accounts.lookupName(name)), (account, domainIndex) => {
    const use = USE[account?.kind ?? "unknown"];
    if (version === 3)
      return account === null
        ? [uint32s(use, 0, domainIndex, 0)]
        : [uint32s(use, POINTER, domainIndex, 0), sidOf(account.sid)];
    return [
      uint32s(use, account === null ? 0 : split(account.sid).rid, domainIndex, ...(version === 2 ? [0] : [])),
    ];
  });
}

/** MS-LSAD 3.1.4.4.4. The server is in the domain of the user who asks. */
async function queryInformationPolicy(input: NdrReader, { accounts, identity }: Lsa): Promise<Buffer> {
  input.skip(HANDLE_BYTES);
  const level = input.uint16();
  if (level !== POLICY_PRIMARY_DOMAIN_INFORMATION && level !== POLICY_ACCOUNT_DOMAIN_INFORMATION)
    return uint32s(0, STATUS_INVALID_PARAMETER);
  const user = await accounts.lookupSid(identity.sids[0] ?? "");
  const isStandalone = level === POLICY_PRIMARY_DOMAIN_INFORMATION && sidOfPrincipal(identity.name) === null;
  const domain =
    user === null || isStandalone
      ? domainOf("WORKGROUP", null)
      : domainOf(user.domain, split(user.sid).domain);
  return Buffer.concat([uint32s(POINTER, level), ...domain, uint32s(STATUS_SUCCESS)]);
}

/** MS-LSAT 3.1.4.4. */
async function getUserName(input: NdrReader, { accounts, identity }: Lsa): Promise<Buffer> {
  input.optionalString();
  if (input.uint32() !== 0 && input.countedStringHead()) input.string();
  const wantsDomain = input.uint32() !== 0;
  const user = await accounts.lookupSid(identity.sids[0] ?? "");
  return Buffer.concat([
    uint32s(POINTER),
    ...countedString(user?.name ?? identity.name),
    ...(wantsDomain ? [uint32s(POINTER, POINTER), ...countedString(user?.domain ?? "")] : [uint32s(0)]),
    uint32s(STATUS_SUCCESS),
  ]);
}

const withHandle = (handle: Buffer) => async () => Buffer.concat([handle, uint32s(STATUS_SUCCESS)]);

const OPERATIONS = new Map<number, (input: NdrReader, lsa: Lsa) => Promise<Buffer>>([
  [0, withHandle(Buffer.alloc(HANDLE_BYTES))],
  [6, withHandle(POLICY_HANDLE)],
  [7, queryInformationPolicy],
  [14, (input, lsa) => lookupNames(input, lsa, 1)],
  [15, (input, lsa) => lookupSids(input, lsa)],
  [44, withHandle(POLICY_HANDLE)],
  [45, getUserName],
  [57, (input, lsa) => lookupSids(input, lsa, 0)],
  [58, (input, lsa) => lookupNames(input, lsa, 2)],
  [68, (input, lsa) => lookupNames(input, lsa, 3)],
]);

/** The output parameters of a call; null: there is no such operation. */
export async function callLsarpc(opnum: number, stub: Buffer, lsa: Lsa): Promise<Buffer | null> {
  return OPERATIONS.get(opnum)?.(new NdrReader(stub), lsa) ?? null;
}
