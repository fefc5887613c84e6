import type { RaftId } from "../raft/index.js";
import type { PeerTarget } from "../transport/api.js";
import { DISK_REJECTED, RIVAL_REJECTED } from "../transport/handshake.js";
import type { HoldfastError } from "../wire/errors.js";

/**
 * So many rejections for another process of this name cannot come from a leftover link of an earlier one: peers are dialled ten times a
 * second, and such a link is noticed within two.
 */
const RIVAL_CERTAIN = 300;

/** Handshakes that peers rejected, or this member rejected them, until a link to them is up. */
export class Refusals {
  private readonly byPeer = new Map<RaftId, { readonly refusal: HoldfastError; readonly here: boolean }>();
  private rivalRejections = 0;
  private rivalText = "";

  /** `here`: this member rejected. */
  heard(peer: RaftId, rejection: HoldfastError, here: boolean): void {
    this.byPeer.set(peer, { refusal: rejection, here });
    if (here || rejection.code !== RIVAL_REJECTED) return;
    this.rivalRejections++;
    this.rivalText = rejection.message;
  }

  accepted(peer: RaftId): void {
    this.byPeer.delete(peer);
    if (!this.rivalCertain && !this.saysRival()) this.rivalRejections = 0;
  }

  private saysRival(): boolean {
    return [...this.byPeer.keys()].some((peer) => this.said(peer, RIVAL_REJECTED) !== null);
  }

  private get rivalCertain(): boolean {
    return this.rivalRejections >= RIVAL_CERTAIN;
  }

  /**
   * Another process has this member's place: both vote with one voice, so this one is silent. For good, once that is certain:
   * what the other one has promised meanwhile is not on this disk.
   */
  get rival(): string | null {
    if (this.rivalRejections === 0) return null;
    return this.rivalCertain
      ? `${this.rivalText}; this node stays inactive until it is restarted`
      : this.rivalText;
  }

  /** The peer knows this member by another disk. */
  knowsAnother(peer: RaftId): boolean {
    return this.said(peer, DISK_REJECTED) !== null;
  }

  private said(peer: RaftId, code: HoldfastError["code"]): HoldfastError | null {
    const heard = this.byPeer.get(peer);
    return heard !== undefined && !heard.here && heard.refusal.code === code ? heard.refusal : null;
  }

  /**
   * Why this member has to end: its disk was wiped or replaced, say the leader or a majority of the voters. One voice alone may
   * come from another cluster at a peer's address, or from a disk that is wrong itself; that of a leader, too, as long as this
   * member does not know its own cluster's random id.
   */
  verdict(voters: readonly RaftId[], knowsCluster: boolean): HoldfastError | null {
    const all = [...this.byPeer.keys()].flatMap((peer) => this.said(peer, DISK_REJECTED) ?? []);
    const leader = knowsCluster ? all.find(({ extras }) => extras.leader !== undefined) : undefined;
    const against = voters.filter((voter) => this.knowsAnother(voter)).length;
    return leader ?? (against * 2 > voters.length ? (all[0] ?? null) : null);
  }

  /** For operators: a line for each of these peers that is not linked for such a reason. */
  texts(peers: readonly PeerTarget[]): string[] {
    return peers.flatMap(({ raftId, name, address }) => {
      const heard = this.byPeer.get(raftId);
      if (heard === undefined || (!heard.here && heard.refusal.code === RIVAL_REJECTED)) return [];
      return `${name} (${address}) ${heard.here ? "is rejected" : "rejects this node"}: ${heard.refusal.message}`;
    });
  }
}
