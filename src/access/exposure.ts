/** From where and how a share may be reached, for every user: its settings `networks`, `encrypt`, `hidden` and `nfs`. */
import { ipOf, Networks } from "../wire/networks.js";
import type { NfsExport } from "../wire/typed-values.js";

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
  readonly nfs?: readonly NfsExport[] | undefined;
}

/** The principal of an export's account; null: there is no such account now. */
export type PrincipalOf = (account: string) => string | null;

/** Addresses whose verdict is kept: every read and write asks. */
const VERDICTS_MAX = 10_000;

export class Exposure {
  readonly encrypt: boolean;
  private readonly networks: Networks | null;
  private readonly verdicts = new Map<string, boolean>();
  private readonly exports: readonly {
    readonly from: Networks;
    readonly as: string | null;
    readonly readOnly: boolean;
  }[];

  constructor(
    private readonly settings: ExposureSettings,
    principalOf: PrincipalOf = (account) => account,
  ) {
    this.encrypt = settings.encrypt ?? false;
    this.networks = settings.networks === undefined ? null : new Networks(settings.networks);
    this.exports = (settings.nfs ?? []).map(({ from, as, readOnly = false }) => ({
      from: new Networks([from]),
      as: principalOf(as),
      readOnly,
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
   * The principal of an NFS client, by the first export that names its network; null: the share is not exported to it.
   * An export whose account is gone still counts: a later one may have more rights.
   */
  nfsPrincipal(address: string): string | null {
    if (this.rejection({ address, encrypted: false }) !== "") return null;
    return this.exports.find(({ from }) => from.includes(address))?.as ?? null;
  }

  /** Whether that export is read-only. */
  isNfsReadOnly(address: string): boolean {
    return this.exports.find(({ from }) => from.includes(address))?.readOnly ?? false;
  }

  private admits(address: string): boolean {
    const { networks, verdicts } = this;
    if (networks === null) return true;
    const known = verdicts.get(address);
    if (known !== undefined) return known;
    if (verdicts.size >= VERDICTS_MAX) verdicts.clear();
    const verdict = networks.includes(address);
    verdicts.set(address, verdict);
    return verdict;
  }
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
