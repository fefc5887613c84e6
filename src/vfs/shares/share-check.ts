import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isDisconnected } from "../posix-errors.js";
import { ShareRoot } from "../share-gate.js";
import type { CoherenceProbe } from "./coherence-probe.js";
import { agreeOnFileIds } from "./file-ids.js";
import { type OpenedShare, othersServing, type ShareMonitorEnv } from "./monitor-env.js";
import type { Mount } from "./mounts.js";

/** A first check that takes longer is reported as a problem. */
const SLOW_CHECK_MS = 10_000;
const OVERDUE = `its check has not finished in ${SLOW_CHECK_MS / 1_000} s: is there a quorum, or is the mount hung?`;
/** How long absent nodes are waited for, before the others agree which directory the share is. */
const AGREE_ALONE_MS = 10_000;

type State =
  /** The first check has not ended. */
  | { readonly kind: "unchecked" }
  /** The directory at `place` is served. `isTried` is false while the storage was too full for its trial. */
  | { readonly kind: "open"; readonly place: string; isTried: boolean }
  /** The directory is still served, but a probe of it has failed, so the next check opens the path again. */
  | { readonly kind: "stale" }
  | { readonly kind: "rejected"; readonly why: string };

/** The mount of the directory that was last accepted. */
export interface HeldMount {
  readonly id: string;
  readonly device: string;
  /** Null where the mount table does not say. */
  readonly entry: Mount | null;
}

/** Opens a share's path, and decides whether the directory there may be served. If it may, calls go to it through `root`. */
export class ShareCheck {
  readonly root: ShareRoot;
  /** Null until a directory has been accepted. */
  mount: HeldMount | null = null;
  private state: State = { kind: "unchecked" };
  private readonly begunMs: number;

  /** `onAccepted` is called when `root` has got another directory, with the mount of the one before. */
  constructor(
    private readonly env: ShareMonitorEnv,
    private readonly coherence: CoherenceProbe,
    private readonly onAccepted: (mount: HeldMount, former: HeldMount | null) => void,
  ) {
    this.begunMs = env.runtime.clock.monotonicMs();
    this.root =
      env.root ?? new ShareRoot(env.share, () => env.fileIds.fileIds() === v1.FileIds.FILE_IDS_NUMBER);
  }

  /** Identifies the directory and its mount; empty unless it is open. */
  get place(): string {
    return this.state.kind === "open" ? this.state.place : "";
  }

  /** Why the share is not served; empty while it is. */
  get rejection(): string {
    if (this.state.kind === "unchecked") return OVERDUE;
    return this.state.kind === "rejected" ? this.state.why : "";
  }

  get isRejected(): boolean {
    return this.state.kind === "rejected";
  }

  /** The first check is in progress, and not overdue. */
  get isPending(): boolean {
    return this.state.kind === "unchecked" && this.ageMs < SLOW_CHECK_MS;
  }

  /** The latest check has passed. Without identities no directory is checked twice, so a failure since then does not count. */
  get hasPassed(): boolean {
    return this.state.kind === "open" || (this.state.kind === "stale" && !this.env.ownership.known);
  }

  /** The log says which directory the share is, and which ids its files have. Until then the nodes have to meet in it. */
  get isSettled(): boolean {
    const { ownership, fileIds } = this.env;
    return ownership.accepted !== "" && fileIds.fileIds() !== v1.FileIds.FILE_IDS_UNSET;
  }

  /** Nodes that serve another directory under the share's name, as long as nothing is committed that tells which is right. */
  get separateNodes(): string[] {
    const { ownership, node } = this.env;
    if (!ownership.known || ownership.accepted !== "" || this.rejection !== "" || !this.hasWaited) return [];
    const here = [node, ...this.coherence.present()];
    return this.env.serving().filter((name) => !here.includes(name));
  }

  /** Rejects if the storage fails; pass that error to `failed`. */
  async run(): Promise<void> {
    const why = await this.examine();
    if (why !== "") this.state = { kind: "rejected", why };
    else if (this.state.kind !== "open") this.state = { kind: "stale" };
  }

  /** A check or a probe has failed. That rejects no share in use: the canary judges whether its storage responds. */
  failed({ code, message }: HoldfastError): void {
    if (this.rejection !== "") this.state = { kind: "rejected", why: message };
    else if (code !== ErrorCode.DISK_FULL) this.state = { kind: "stale" };
  }

  /** Why the directory at the path is not served; empty if it is. */
  private async examine(): Promise<string> {
    if (this.mount !== null && !this.env.ownership.known) return "";
    const found = await this.env.open().catch((thrown: unknown) => HoldfastError.from(thrown));
    if (found instanceof HoldfastError) {
      if (!isDisconnected(found)) return `${found.message}; is the storage mounted?`;
      throw new HoldfastError(found.code, `the mount has failed (${found.message}): mount it again`);
    }
    let isKept = false;
    try {
      const { directory, mountId } = await found.place();
      const place = `${directory} ${mountId}`;
      const held = this.state.kind === "open" && this.state.place === place ? this.state : null;
      const why = await this.identityRejection(found, held !== null);
      if (why !== "" || held?.isTried) return why;
      const content = held ? "" : ((await this.env.contentRejection?.()) ?? "");
      if (content !== "") return content;
      const [device = ""] = directory.split(":");
      const fitness = await this.env.groups.of(device, mountId).tryShare(found, this.env.node);
      if (fitness !== "full" && !fitness.fit) return fitness.why;
      const isTried = fitness !== "full";
      if (held) {
        held.isTried = isTried;
        return "";
      }
      const mount = { id: mountId, device, entry: await this.env.mount(mountId) };
      const former = this.mount;
      this.root.replace(found);
      isKept = true;
      this.mount = mount;
      this.state = { kind: "open", place, isTried };
      this.onAccepted(mount, former);
      return "";
    } finally {
      if (!isKept) await found.close();
    }
  }

  /** Why a directory is not this share as the cluster knows it; empty if it is. `held`: it is the one that is served. */
  private async identityRejection(found: OpenedShare, held: boolean): Promise<string> {
    const { env, coherence } = this;
    // The nodes that are present were seen in the directory that is held; that says nothing of another one.
    const agreed = held && this.isAgreed();
    // Ownership comes before anything is written: the directory may be another cluster's.
    const stranger = await env.ownership.check(found, { held, agreed });
    if (stranger !== "") return stranger;
    const doubt = (await env.protectionDoubt?.()) ?? "";
    if (doubt !== "") return doubt;
    // A node that serves and has not been met may be told birth times, and have an open with one in flight.
    const metAll = othersServing(env).every((name) => coherence.present().includes(name));
    const others = agreed && (metAll || this.hasWaited) ? coherence.othersSeeBirths() : undefined;
    return agreeOnFileIds(found, env.fileIds, others);
  }

  /** True when a majority of the nodes see this very directory. */
  private isAgreed(): boolean {
    const here = [this.env.node, ...this.coherence.present()];
    const most = (names: readonly string[]) =>
      here.filter((name) => names.includes(name)).length * 2 > names.length;
    return most(this.env.nodes()) || (this.hasWaited && most(this.env.serving()));
  }

  private get hasWaited(): boolean {
    return this.ageMs >= AGREE_ALONE_MS;
  }

  private get ageMs(): number {
    return this.env.runtime.clock.monotonicMs() - this.begunMs;
  }
}
