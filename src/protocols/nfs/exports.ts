import { folded } from "../../wire/folded.js";
import { digestOf } from "./ids.js";
import type { NfsParts } from "./model.js";
import type { NfsExport } from "../../access/exposure.js";
import type { AuthSys } from "../../filenode/api.js";
import { type Credentials, NOBODY } from "../../modes/rules.js";

/** A share, as one client may use it. */
export interface Export extends NfsExport {
  readonly share: string;
  /** Its fsid, and its part of a filehandle. */
  readonly id: bigint;
}

/** The shares that are exported to one address, by the settings of this moment. */
export class Exports {
  /** By the settings that they follow from, which are replaced when they change. Every request asks. */
  private readonly known = new WeakMap<object, Map<string, Export | null>>();

  constructor(
    private readonly parts: Pick<NfsParts, "node" | "shares">,
    private readonly address: string,
  ) {}

  all(): Export[] {
    return this.parts
      .shares()
      .map((share) => this.of(share))
      .filter((found) => found !== null);
  }

  exist(such: (found: Export) => boolean = () => true): boolean {
    for (const share of this.parts.shares()) {
      const found = this.of(share);
      if (found !== null && such(found)) return true;
    }
    return false;
  }

  listed(): Export[] {
    return this.all().filter(({ share }) => !this.parts.node.exposureOf(share).hidden);
  }

  principals(): string[] {
    return [...new Set(this.all().map(({ principal }) => principal))].sort();
  }

  /** Share names ignore case; the exact one wins. */
  named(name: string): Export | undefined {
    const all = this.all();
    return all.find(({ share }) => share === name) ?? all.find(({ share }) => folded(share) === folded(name));
  }

  withId(id: bigint): Export | undefined {
    for (const share of this.parts.shares()) {
      const found = this.of(share);
      if (found?.id === id) return found;
    }
    return undefined;
  }

  private of(share: string): Export | null {
    const exposure = this.parts.node.exposureOf(share);
    const byShare = this.known.get(exposure) ?? new Map<string, Export | null>();
    const known = byShare.get(share);
    if (known !== undefined) return known;
    const granted = exposure.nfsExport(this.address);
    const found = granted && { ...granted, share, id: exportIdOf(share) };
    this.known.set(exposure, byShare.set(share, found));
    return found;
  }
}

/** For chown(2) it means no id, so no file can have it. */
const INVALID_ID = 0xffff_ffff;

/** The ids that a request has on an export, as in exports(5). */
export function authSysOn({ authSys }: Export, claimed: Credentials): AuthSys {
  const { uid, gid, gids } = claimed;
  if (authSys === undefined) return { uid, gid, gids, isTrusted: false };
  const { squash, anonUid, anonGid } = authSys;
  // AUTH_NONE claims no ids.
  if (squash === "all" || claimed === NOBODY)
    return { uid: anonUid, gid: anonGid, gids: [], isTrusted: true };
  const isSquashed = (id: number) => id === INVALID_ID || (id === 0 && squash === "root");
  const group = (gid: number) => (isSquashed(gid) ? anonGid : gid);
  return { uid: isSquashed(uid) ? anonUid : uid, gid: group(gid), gids: gids.map(group), isTrusted: true };
}

export function exportIdOf(share: string): bigint {
  return digestOf(8, share).readBigUInt64BE();
}
