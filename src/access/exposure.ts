/** From where and how a share may be reached, for every user: its settings `networks`, `encrypt`, `hidden` and `nfs`. */
import { BoundedMap } from "../runtime/bounded-map.js";
import { NFS_SYS } from "../wire/caller.js";
import { type ExportEntry, type Squash, withDefaults } from "../wire/export-entries.js";
import { ipOf, Networks } from "../wire/networks.js";

/** How a request has come from its client. */
export interface Ingress {
  /** The client's IP address; empty if it is not known. */
  readonly address: string;
  readonly encrypted: boolean;
}

export interface ExposureSettings {
  readonly name: string;
  readonly networks?: readonly string[] | undefined;
  readonly encrypt?: boolean | undefined;
  readonly hidden?: boolean | undefined;
  readonly modes?: boolean | undefined;
  readonly nfs?: readonly ExportEntry[] | undefined;
}

/** How an NFS client may use a share. */
export interface NfsExport {
  readonly principal: string;
  readonly readOnly: boolean;
  /** Requests must come from a port below 1024. */
  readonly secure: boolean;
  /** Present if the export has no account, and believes the ids in each request. Its principal is `NFS_SYS`. */
  readonly authSys?: { readonly squash: Squash; readonly anonUid: number; readonly anonGid: number };
}

/** The principal of an export's account; null: there is no such account now. */
export type PrincipalOf = (account: string) => string | null;

/** Addresses whose verdict is kept: every read and write asks. */
const VERDICTS_MAX = 10_000;

export class Exposure {
  readonly encrypt: boolean;
  private readonly networks: Networks | null;
  private readonly verdicts = new BoundedMap<string, boolean>(VERDICTS_MAX);
  private readonly exports: readonly {
    readonly from: Networks;
    readonly granted: NfsExport | null;
  }[];

  constructor(
    private readonly settings: ExposureSettings,
    principalOf: PrincipalOf = (account) => account,
  ) {
    this.encrypt = settings.encrypt ?? false;
    this.networks = settings.networks === undefined ? null : new Networks(settings.networks);
    this.exports = (settings.nfs ?? []).map((entry) => ({
      from: new Networks([entry.from]),
      granted: grantedBy(entry, settings, principalOf),
    }));
  }

  get hidden(): boolean {
    return this.settings.hidden ?? false;
  }

  /** Why a request may not use the share; empty if it may. */
  rejection({ address, encrypted }: Ingress): string {
    const { name } = this.settings;
    if (!this.admits(address))
      return `share ${name} is not served to ${ipOf(address) || "a client whose address is unknown"}`;
    return this.encrypt && !encrypted ? `share ${name} is served only over an encrypted connection` : "";
  }

  /** Whether this client is shown the share among others. */
  isListed(ingress: Ingress): boolean {
    return !this.hidden && this.rejection(ingress) === "";
  }

  /**
   * The first export that names the network of an NFS client; null: the share is not exported to it.
   * An export whose account is gone still counts: a later one may have more rights.
   */
  nfsExport(address: string): NfsExport | null {
    if (this.rejection({ address, encrypted: false }) !== "") return null;
    return this.exports.find(({ from }) => from.includes(address))?.granted ?? null;
  }

  private admits(address: string): boolean {
    const { networks, verdicts } = this;
    if (networks === null) return true;
    const known = verdicts.get(address);
    if (known !== undefined) return known;
    const verdict = networks.includes(address);
    verdicts.set(address, verdict);
    return verdict;
  }
}

function grantedBy(
  entry: ExportEntry,
  { modes }: ExposureSettings,
  principalOf: PrincipalOf,
): NfsExport | null {
  const { as, readOnly, secure, squash, anonUid, anonGid } = withDefaults(entry);
  // A reload of the file brings a new export at once, while `modes` waits for the restart.
  if (as === undefined)
    return modes ? { principal: NFS_SYS, readOnly, secure, authSys: { squash, anonUid, anonGid } } : null;
  const principal = principalOf(as);
  return principal === null ? null : { principal, readOnly, secure };
}

/** Of a share that has none of the settings. */
export const UNRESTRICTED = new Exposure({ name: "" });

export function hasExposure({ networks, encrypt, hidden, nfs }: ExposureSettings): boolean {
  return networks !== undefined || !!encrypt || !!hidden || nfs !== undefined;
}

/** By name, for the shares that have any of the settings; undefined if none has. */
export function exposuresOf(
  shares: readonly ExposureSettings[],
  principalOf?: PrincipalOf,
): ReadonlyMap<string, Exposure> | undefined {
  const set = shares.filter(hasExposure);
  return set.length === 0
    ? undefined
    : new Map(set.map((share) => [share.name, new Exposure(share, principalOf)]));
}
