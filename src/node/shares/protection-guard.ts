import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import { protectionDoubt } from "../../vfs/shares/protection.js";
import type { Rights } from "../rights.js";
import type { Share } from "./share-catalog.js";

const POLL_MS = 1_000;

/**
 * Withholds each share whose settings would open what its tree has protected. A withheld share has no monitor, so this class goes on
 * reading the tree's mark, and releases the share once it is restored, accepted, or has its setting back.
 */
export class ProtectionGuard {
  /** By share: what ends its polling. */
  private readonly polls = new Map<string, () => void>();
  private stopped = false;

  constructor(
    private readonly rights: Pick<Rights, "catalog" | "withhold">,
    private readonly runtime: Pick<Runtime, "scheduler">,
  ) {}

  /** Resolves with why the share is withheld; empty if it is not. Throws if the storage fails. */
  async check(name: string): Promise<string> {
    const share = this.settingsOf(name);
    const why = share === undefined ? "" : await protectionDoubt(share);
    if (this.settingsOf(name) !== share) return this.check(name);
    if (this.stopped) return why;
    this.rights.withhold(name, why);
    if (why === "") {
      this.polls.get(name)?.();
      this.polls.delete(name);
    } else if (!this.polls.has(name)) {
      // While the storage fails, the share stays withheld.
      const poll = async () => void (await this.check(name).catch(() => ""));
      this.polls.set(name, every(this.runtime.scheduler, POLL_MS, poll));
    }
    return why;
  }

  stop(): void {
    this.stopped = true;
    for (const end of this.polls.values()) end();
  }

  private settingsOf(name: string): Share | undefined {
    const { shares, withheld } = this.rights.catalog;
    return [...shares, ...withheld.map(({ share }) => share)].find((share) => share.name === name);
  }
}
