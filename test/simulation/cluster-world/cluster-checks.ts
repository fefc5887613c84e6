import { ErrorCode } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import {
  ElectionSafety,
  Ownership,
  type Registered,
  StateDigest,
  WitnessPromises,
} from "../../../src/testing/checkers/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { ClusterWorld } from "./cluster-world.js";

/** What must hold at every moment, by what nodes say of themselves and what they answer. */
export class ClusterChecks {
  private readonly elections = new ElectionSafety();
  private readonly digests = new StateDigest();
  private readonly ownership = new Ownership();
  private readonly witnesses = new WitnessPromises();
  private readonly checkedAt = new Map<number, number>();

  constructor(private readonly world: Pick<ClusterWorld, "sim" | "nodes" | "node">) {}

  /** After each event: what every node says about itself. */
  nodes(): void {
    for (const node of this.world.nodes) {
      const { replica, machine } = node;
      if (replica === null || machine === null) continue;
      const { isLeader, term } = replica.leader();
      if (isLeader) this.elections.leads(node.id, term);
      const { appliedIndex } = replica;
      if (this.checkedAt.get(node.id) === appliedIndex) continue;
      this.checkedAt.set(node.id, appliedIndex);
      const digest = machine.digest();
      this.world.sim.trace.event(this.world.sim.nowUs, "applied", node.id, appliedIndex, digest, 0);
      this.digests.observe(node.id, appliedIndex, digest);
      for (const session of replica.state.sessions()) {
        const owner = `${session.owner}/${session.ownerIncarnation}`;
        this.ownership.owns(String(session.id), session.epoch, owner);
        if (session.epoch > 1) this.world.sim.tally.situation("session changed its owner");
      }
    }
  }

  /**
   * A response without an error was let through: the node has served from the request's arrival until now. A ping and a cancel
   * are answered with nothing but that they were heard; what was cancelled has a response of its own.
   */
  answered(
    node: string,
    session: v1.ISessionRecord | null,
    startUs: number,
    request: v1.IFileRequest,
    response: v1.IFileResponse,
    wasParked: boolean,
  ): void {
    this.onFullDisk(request, response);
    if (session === null || response.error || request.ping || request.cancel) return;
    const owner = `${node}/${session.ownerIncarnation}`;
    // The log grants a lock or an open, under the epoch of its command. A parked one does not hold up its session's move, so a node
    // that lags may report the grant late, as a slow network would.
    const isGrant = request.lock || request.posixLock || request.open;
    const endUs = wasParked && isGrant ? startUs : this.world.sim.nowUs;
    this.ownership.served(String(session.id), session.epoch ?? 0, owner, startUs, endUs);
  }

  /** What frees space, or keeps what was promised, works on the space that was set aside for it. */
  private onFullDisk(request: v1.IFileRequest, response: v1.IFileResponse): void {
    const { close, closeSession, reconnect, attach } = request;
    if (!close && !closeSession && !reconnect && !attach?.resume) return;
    if (response.error?.code === ErrorCode.DISK_FULL)
      throw new Violation(
        "reserved space",
        `${Object.keys(request).join()} refused on a full disk: ${response.error.message}`,
      );
    const full = this.world.nodes.some(
      ({ guard, replica }) => guard?.full === true && replica?.leader().ready,
    );
    if (full && !response.error)
      this.world.sim.tally.situation(close ? "closed on a full disk" : "resumed on a full disk");
  }

  noticed(
    node: string,
    registered: Registered,
    request: v1.IWitnessRequest,
    notice: v1.IWitnessNotice,
  ): void {
    const session = this.world.node(node)?.replica?.state.session(request.sessionId ?? 0);
    const known = session === undefined ? null : { owner: session.owner, epoch: session.epoch };
    this.witnesses.notice(node, registered, notice, known);
    const { tally } = this.world.sim;
    if (notice.registrationId) tally.situation("witness took a registration");
    if (notice.error) tally.situation("witness ended a registration");
    if (notice.move && (notice.move.epoch ?? 0) > 1) tally.situation("witness told of a move");
    if (notice.changes?.some((change) => !change.available)) tally.situation("witness told of a dead node");
  }
}
