/**
 * Translates Samba's shares, for both commands. No share may end up more open than it was: one whose restriction has no equivalent
 * is left out.
 */
import { checkShares } from "../../node/config.js";
import { shareSchema } from "../../node/schema/share.js";
import { aliasesOf, overlapOf, type Placed } from "../../node/shares/overlap.js";
import { NodeExitError } from "../../runtime/exit-codes.js";
import type { SambaAccounts } from "./accounts.js";
import { networksOf } from "./networks.js";
import { directoryOf, type ShareDirectory, topOf, type VolumeMount, volumeOf } from "./share-directory.js";
import {
  hasModule,
  isYes,
  listOf,
  optionKey,
  optionOf,
  type Parameters,
  parametersOf,
  sharesWithAcl,
  type SmbConf,
  textOf,
  Untranslatable,
} from "./smb-conf.js";
import { checkStreams } from "./streams.js";
import { type Clients, translateLists } from "./user-lists.js";

/** One entry of `shares` in a node's configuration. */
export interface ShareEntry {
  readonly name: string;
  readonly path: string;
  readonly users?: readonly string[];
  readonly writers?: readonly string[];
  readonly networks?: readonly string[];
  readonly encrypt?: true;
  readonly hidden?: true;
  readonly acls: true;
  readonly accessBasedEnumeration?: true;
  readonly streams?: true;
  readonly snapshots?: string;
  readonly sizeBytes?: number;
}

export interface TakenShare {
  readonly name: string;
  readonly entry: ShareEntry;
  readonly parameters: Parameters;
  readonly directory: ShareDirectory;
  readonly clients: Clients;
  /** What its users lose. */
  readonly notes: readonly string[];
}

export interface LeftOutShare {
  readonly name: string;
  readonly reason: string;
}

/** Parameters that restrict access or move the files if they have a value, and those that do if they are on. */
const RESTRICTING_VALUES = ["veto files", "dont descend", "msdfs proxy", "root directory"];
const RESTRICTING_SWITCHES = ["guest only", "preexec close", "root preexec close", "hide unwriteable files"];
/** Parameters in which a substitution such as %U would matter. */
const NAMING = "path,valid users,invalid users,read list,write list,admin users,force user,force group".split(
  ",",
);

/** Modules that the import accounts for, and those that neither restrict access nor change where the files are. */
const TRANSLATED_MODULES = "acl_xattr streams_xattr ceph ceph_new glusterfs glusterfs_fuse".split(" ");
const HARMLESS_MODULES =
  `fruit catia shadow_copy2 ceph_snapshots snapper btrfs recycle audit extd_audit full_audit time_audit fileid io_uring aio_pthread
  aio_fork readahead preopen cacheprime commit dirsort crossrename default_quota dfs_samba4`.split(/\s+/);

const TRANSLATED: ReadonlySet<string> = new Set(
  [
    ...RESTRICTING_VALUES,
    ...RESTRICTING_SWITCHES,
    ...NAMING,
    ...`read only,hide unreadable,vfs objects,available,printable,server smb encrypt,include,copy,hosts allow,hosts deny,browseable,
    guest ok,create mask,directory mask,force create mode,force directory mode,inherit permissions,inherit acls,store dos attributes,
    map hidden,map system,map readonly,obey pam restrictions,username map,username map script,unix charset,glusterfs:volume,
    ceph:filesystem,ceph_new:filesystem,acl_xattr:ignore system acls,acl_xattr:default acl style,acl_xattr:security_acl_name,
    fruit:metadata,fruit:resource,fruit:time machine max size,idmap config * : backend`.split(","),
  ].map(optionKey),
);

/** Of a section's parameters and a share's modules, those that make no difference to the import. */
export function ignoredAmong(parameters: Iterable<string>, modules: readonly string[] = []): string[] {
  const names = [
    ...[...parameters].filter((name) => !TRANSLATED.has(optionKey(name))),
    ...modules.filter((module) => !TRANSLATED_MODULES.includes(module)).map((module) => `vfs ${module}`),
  ];
  return names.length === 0 ? [] : [`ignored: ${names.join(", ")}`];
}

/** Printers, and what Samba does not serve either: no client loses a file by these. */
export function servesNoFiles(name: string, parameters: Parameters): string | null {
  if (isYes(parameters, "printable") || name.toLowerCase() === "print$")
    return "Holdfast does not serve printers";
  return isYes(parameters, "available") ? null : "it is not available in Samba either";
}

/** In the order of the configuration: whether a share is taken depends on those before it. */
export async function* translateShares(
  conf: SmbConf,
  accounts: SambaAccounts,
  mounts: readonly VolumeMount[],
): AsyncGenerator<TakenShare | LeftOutShare> {
  const restricted = sharesWithAcl(conf);
  const names = [...conf.shares.keys()];
  const volumes = new Set(names.flatMap((name) => volumeOf(name, parametersOf(conf, name)) ?? []));
  const taken: ShareEntry[] = [];
  for (const name of names)
    try {
      const parameters = parametersOf(conf, name);
      checkRestrictions(name, parameters);
      if (restricted.has(name.toLowerCase()))
        throw new Untranslatable("its share ACL (see sharesec) has no equivalent");
      const directory = directoryOf(parameters, topOf(volumeOf(name, parameters), volumes, mounts));
      const share = translateShare(name, conf, accounts, directory);
      await checkAsNode(share.entry, taken);
      await checkStreams(parameters, directory);
      taken.push(share.entry);
      yield share;
    } catch (error) {
      if (!(error instanceof Untranslatable)) throw error;
      yield { name, reason: error.message };
    }
}

function translateShare(
  name: string,
  conf: SmbConf,
  accounts: SambaAccounts,
  directory: ShareDirectory,
): TakenShare {
  const parameters = parametersOf(conf, name);
  const notes: string[] = [];
  const { users, writers, clients } = translateLists(parameters, accounts, notes);
  const networks = networksOf([conf.global, parameters], notes);
  const sizeBytes = hasModule(parameters, "fruit")
    ? bytesOf(optionOf(parameters, "fruit:time machine max size"))
    : 0;
  const entry: ShareEntry = {
    name,
    path: directory.path,
    ...(users === null ? {} : { users }),
    ...(writers === null ? {} : { writers }),
    ...(networks === null ? {} : { networks }),
    ...(needsEncryption(conf.global, parameters) ? { encrypt: true } : {}),
    ...(isYes(parameters, "browseable") ? {} : { hidden: true }),
    acls: true,
    ...(isYes(parameters, "hide unreadable") ? { accessBasedEnumeration: true } : {}),
    ...(hasModule(parameters, "streams_xattr") ? { streams: true } : {}),
    ...(directory.snapshots === null ? {} : { snapshots: directory.snapshots }),
    ...(sizeBytes === 0 ? {} : { sizeBytes }),
  };
  if (!entry.encrypt && parameters.get("server smb encrypt") === "desired")
    notes.push("its clients are no longer asked to encrypt: set `encrypt` to require that");
  if (isYes(parameters, "guest ok"))
    notes.push("its guests lose access: Holdfast has none, so give each an account");
  if (hasModule(parameters, "acl_xattr") || isYes(parameters, "dos filemode"))
    notes.push("where a file has no Windows ACL, those who may write lose the right to change its ACL");
  notes.push(...ignoredAmong(conf.shares.get(name)?.keys() ?? [], listOf(parameters, "vfs objects")));
  return { name, entry, parameters, directory, clients, notes };
}

function checkRestrictions(name: string, parameters: Parameters): void {
  const reject = (parameter: string, value = parameters.get(parameter)) => {
    throw new Untranslatable(`"${parameter} = ${value}" has no equivalent`);
  };
  const idle = servesNoFiles(name, parameters);
  if (idle !== null) throw new Untranslatable(idle);
  if (name.toLowerCase() === "homes")
    throw new Untranslatable(
      "its users lose their home shares; move the files into one share, with a directory for each user",
    );
  if (textOf(parameters, "path") === "") throw new Untranslatable("it has no path");
  if (isYes(parameters, "guest only"))
    throw new Untranslatable(
      'its users lose access: with "guest only" they are guests, and Holdfast has none',
    );
  for (const parameter of RESTRICTING_VALUES) if (parameters.get(parameter)) reject(parameter);
  for (const parameter of RESTRICTING_SWITCHES) if (isYes(parameters, parameter)) reject(parameter);
  for (const parameter of NAMING) if (parameters.get(parameter)?.includes("%")) reject(parameter);
  if (
    [name, ...NAMING.map((parameter) => parameters.get(parameter))].some((text) => text?.includes("\ufffd"))
  )
    throw new Untranslatable(
      "its name, path or users are not UTF-8; convert smb.conf with iconv, and file names with convmv",
    );
  for (const module of listOf(parameters, "vfs objects"))
    if (![...TRANSLATED_MODULES, ...HARMLESS_MODULES].includes(module)) reject("vfs objects", module);
}

/** A share cannot take back what [global] requires. */
function needsEncryption(global: Parameters, share: Parameters): boolean {
  const [ofServer = "", ofShare = ""] = [global, share].map((each) => each.get("server smb encrypt"));
  if (/^(no|off)$/i.test(ofServer) && /^(required|desired)$/i.test(ofShare))
    throw new Untranslatable(
      "Samba lets no client in either: it asks for encryption, which [global] turns off",
    );
  return [ofServer, ofShare].includes("required");
}

/** A size such as `500G`; 0 for anything else. */
function bytesOf(size = ""): number {
  const [, digits = 0, unit = ""] = /^(\d+)\s*([KMGTP]?)$/i.exec(size) ?? [];
  return Number(digits) * 1024 ** ["", "K", "M", "G", "T", "P"].indexOf(unit.toUpperCase());
}

/** Throws Untranslatable where a node would reject the share, or withhold it. */
export async function checkAsNode(entry: Placed, before: readonly Placed[]): Promise<void> {
  const issue = shareSchema.safeParse(entry).error?.issues[0];
  if (issue !== undefined) throw new Untranslatable(`${issue.path.join(".")}: ${issue.message}`);
  const all = [...before, entry];
  try {
    checkShares({ shares: all.map((each) => shareSchema.parse(each)) });
  } catch (error) {
    throw error instanceof NodeExitError ? new Untranslatable(error.message) : error;
  }
  const overlap = overlapOf(entry, before, await aliasesOf(all));
  if (overlap !== null) throw new Untranslatable(`it ${overlap}, and locks would not hold between them`);
}
