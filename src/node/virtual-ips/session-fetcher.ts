import type { Transfers } from "../../coordinator/transfers.js";
import type { VirtualIpSessions } from "../../protocols/webdav/cluster-view.js";
import type { Replica } from "../../replica/api.js";
import type { Log } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { v1 } from "../../wire/index.js";
import { AddressPlan } from "./plan.js";

const ATTEMPTS_KEPT = 4_096;

/**
 * Transfers a WebDAV session to the node that its virtual IP has moved to. SMB and NFS clients bring their sessions along. WebDAV has no
 * reconnect, so its requests would be forwarded for as long as a lock lasts, and would wait whenever either host fails.
 * There is one attempt for each epoch of a session. If that fails, its requests are forwarded.
 */
export class SessionFetcher implements VirtualIpSessions {
  private readonly attempts = new BoundedMap<string, "beginning" | "made">(ATTEMPTS_KEPT);

  constructor(
    private readonly node: string,
    private readonly replica: Pick<Replica, "state">,
    private readonly transfers: Pick<Transfers, "begin">,
    private readonly log: Pick<Log, "info">,
  ) {}

  isPlanned(address: string): boolean {
    return this.replica.state.cluster().virtualIps.some((each) => each.address === address);
  }

  fetch({ id, epoch, owner, takenOver }: v1.ISessionRecord, address: string): boolean {
    const { node, attempts } = this;
    const { state } = this.replica;
    if (new AddressPlan(state).nodeOf(address) !== node) return false;
    const [key, from] = [`${id}/${epoch}`, state.node(owner ?? "")];
    if (takenOver || from?.fencing || attempts.get(key) === "beginning" || this.isMoving(id ?? 0))
      return true;
    // A second transfer would make the drain fail.
    if (from?.draining || attempts.get(key) === "made") return false;
    attempts.set(key, "beginning");
    void this.transfers
      .begin({
        sessionId: id ?? 0,
        to: node,
        reason: `it follows the virtual IP ${address}`,
        requestedBy: node,
      })
      .catch((error: unknown) =>
        this.log.info({ session: id, error: String(error) }, "a WebDAV session cannot follow its address"),
      )
      .then(() => attempts.set(key, "made"));
    return true;
  }

  private isMoving(id: number): boolean {
    return [...this.replica.state.operations()].some(
      ({ state, items }) =>
        state === "running" && items.some((item) => item.sessionId === id && item.state !== "moved"),
    );
  }
}
