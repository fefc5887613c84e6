import type { Vfs } from "../api.js";
import {
  readIdentities,
  readIdentity,
  removeIdentity,
  type ShareIdentity,
  writeIdentity,
} from "./identity.js";

/** The committed identities of a share and of the cluster. */
export interface RegisteredShare {
  readonly uid: string;
  readonly name: string;
  readonly share: string;
  /** This cluster's predecessors: it inherits their shares. */
  readonly former?: readonly string[];
}

/** The cluster's records, as far as they concern one share. */
export interface ShareRegister {
  /** Null while the cluster keeps no identities of shares: some member's release lacks them. */
  cluster(): RegisteredShare | null;
  /** Replaces another share with the one that has this id; returns why that was rejected, or nothing. */
  register(id: string, replaces: string): Promise<string>;
}

/** What is asked about a directory. */
export interface Question {
  /** It is the one that was served until now. */
  readonly held: boolean;
  /** So is it by most nodes, as what they write there shows. */
  readonly agreed: boolean;
}

/** Accepts whatever is at the path, as the argument of `adopt`. */
export const ADOPT_ALWAYS = "always";

/**
 * Whether a directory is the share that the cluster has registered. A mount point without its mount, another
 * export, and the share of another cluster are not. The first to be registered is the one that most nodes
 * see.
 */
export class ShareOwnership {
  /** Under which id the directory that is in use was accepted; empty while nothing is committed. */
  accepted = "";

  constructor(
    private readonly env: {
      readonly node: string;
      readonly register: ShareRegister;
      /** The identity that the operator gives up for what is at the path; undefined: none. */
      readonly adopt: string | undefined;
      newId(): string;
      /**
       * Nodes of the former cluster that still run, partitioned, see the new identity file and stop serving
       * by then.
       */
      readonly waitForFormerNodes?: () => Promise<void>;
    },
  ) {}

  /** False while the cluster keeps no identities: another directory could not be told from the share then. */
  get known(): boolean {
    return this.env.register.cluster() !== null;
  }

  /** Why the directory is not served; empty when it may be. */
  async check(vfs: Vfs, question: Question): Promise<string> {
    const cluster = this.env.register.cluster();
    if (cluster === null) return this.checkUnnamed(vfs);
    if (!question.held) this.accepted = "";
    if (this.accepted !== "" && this.accepted === cluster.share) {
      const present = await readIdentity(vfs, cluster.uid);
      if (present?.id === this.accepted) return "";
    }
    // By the list: a mount that caches remembers for long that a name was asked for in vain.
    const found = await readIdentities(vfs);
    const known = found.find((each) => each.cluster === cluster.uid);
    const others = found.filter((each) => each !== known);
    const foreign = others.find(({ id, cluster: uid }) => !cluster.former?.includes(uid) && !this.adopts(id));
    if (foreign !== undefined) return anothers(foreign);
    const why = await (known === undefined
      ? this.take(vfs, cluster, question, others.length > 0)
      : this.settle(known, cluster.share));
    if (why !== "") return why;
    // After writing our identity file: a directory without any looks like storage that is not mounted.
    for (const other of others) await removeIdentity(vfs, other.cluster);
    if (others.some((other) => cluster.former?.includes(other.cluster)))
      await this.env.waitForFormerNodes?.();
    return "";
  }

  /** There is no identity file of this cluster. `taken`: there was one of another, which gives it up. */
  private async take(
    vfs: Vfs,
    cluster: RegisteredShare,
    question: Question,
    taken: boolean,
  ): Promise<string> {
    const { uid, name, share } = cluster;
    const make = (id: string, replaces: string) =>
      writeIdentity(vfs, this.env.node, { cluster: uid, clusterName: name, id, replaces });
    // The directory of a share that is in use was cleared.
    if (share !== "" && share === this.accepted) return this.settle(await make(share, ""), share);
    if (share === "" && !taken && !question.agreed) return "";
    // Most nodes write to this very directory, so the identity file exists: it is not visible yet.
    if (share !== "" && !taken && question.agreed) return "";
    if (share !== "" && !taken && !this.adopts(share))
      return `nothing of the share stands there: is the storage mounted? If this is new storage in its place, ${adoptHint(share)}`;
    return this.settle(await make(this.env.newId(), share), share);
  }

  /** This cluster writes no identity files yet, so any that exists is another's. */
  private async checkUnnamed(vfs: Vfs): Promise<string> {
    const [other] = await readIdentities(vfs);
    if (other === undefined) return "";
    return this.adopts(other.id) ? "it is taken over once all members know how to" : anothers(other);
  }

  private async settle(found: ShareIdentity, registered: string): Promise<string> {
    if (found.id !== registered) {
      const mayReplace = found.replaces === registered || this.env.adopt === ADOPT_ALWAYS;
      if (!mayReplace) return notThisOne(found.id, registered);
      const rejected = await this.env.register.register(found.id, registered);
      if (rejected !== "") return rejected;
    }
    this.accepted = found.id;
    return "";
  }

  private adopts(id: string): boolean {
    return this.env.adopt === id || this.env.adopt === ADOPT_ALWAYS;
  }
}

function anothers(other: ShareIdentity): string {
  return `it belongs to another cluster (${other.clusterName}); if that is gone for good, ${adoptHint(other.id)}`;
}

function notThisOne(found: string, registered: string): string {
  return `another share of this cluster is there (${found}, registered is ${registered}): mount the right one`;
}

function adoptHint(id: string): string {
  return `set adopt: ${id} for the share in the configuration and start the node again`;
}
