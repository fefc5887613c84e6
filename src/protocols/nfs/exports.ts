import { folded } from "../../wire/folded.js";
import { digestOf } from "./ids.js";
import type { NfsParts } from "./model.js";

/** A share, as one client may use it. */
export interface Export {
  readonly share: string;
  /** Its fsid, and its part of a filehandle. */
  readonly id: bigint;
  readonly principal: string;
  readonly readOnly: boolean;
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
    return this.parts.shares().flatMap((share) => this.of(share) ?? []);
  }

  exist(): boolean {
    return this.parts.shares().some((share) => this.of(share) !== null);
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
    const principal = exposure.nfsPrincipal(this.address);
    const readOnly = exposure.isNfsReadOnly(this.address);
    const found = principal === null ? null : { share, id: exportIdOf(share), principal, readOnly };
    this.known.set(exposure, byShare.set(share, found));
    return found;
  }
}

export function exportIdOf(share: string): bigint {
  return digestOf(8, share).readBigUInt64BE();
}
