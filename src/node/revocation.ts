import { absentDomainUser, type Identity } from "../auth/identity.js";
import { useOf } from "../filenode/calls/rights.js";
import type { NodeCore } from "../filenode/core.js";
import { endRevoked } from "../filenode/sessions/endings.js";
import type { Users } from "../auth/users/users.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/api.js";
import { every, sleep } from "../runtime/wait.js";
import { EventKind, type HandleRecord, type SessionRecord } from "../state/index.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import type { Rights } from "./rights.js";

/** What revocation stands on. */
export interface RevocationParts {
  readonly runtime: Runtime;
  readonly replica: Pick<Replica, "state" | "propose" | "onEvents" | "onResync">;
  readonly core: NodeCore;
  readonly users: Pick<Users, "isLoginRecordValid" | "onChange">;
  readonly rights: Pick<Rights, "rightOf" | "onChange"> & Partial<Pick<Rights, "exposures" | "catalog">>;
  /** True while another node has other permissions in its files. */
  permissionsDiffer?(): boolean;
}

const LOOK_EVERY_MS = 250;
/** Then other work has its turn. */
const SLICE_MS = 5;
const SLICE_HANDLES = 1_000;

/**
 * Ends the sessions of this node whose login is revoked, and closes the handles that their principal could not open any more,
 * connected or not. It looks at all sessions after a change of users or rights, and at each one that comes here.
 *
 * A session that comes from another node may have a right from that node's files, which this host has yet to get. So it keeps its
 * handles until all nodes have the same files, or the permissions change here. Its calls are denied meanwhile.
 */
export class Revocation {
  /** Sessions to be looked at. One stays until nothing is found, so what the log rejects is tried again. */
  private suspects = new Set<number>();
  private allSuspect = true;
  /** Sessions that have come here since the permissions last changed, and have not been looked at. */
  private readonly arrivals = new Set<number>();
  private readonly busy = new Set<number>();
  private readonly ends: (() => void)[];

  constructor(private readonly parts: RevocationParts) {
    const { runtime, replica, core, users, rights } = parts;
    core.onIdentityChanged = (id) => void this.suspects.add(id);
    core.sparesHandle = (from, to) => this.spares(from, to);
    const suspectAll = () => void (this.allSuspect = true);
    const changed = () => {
      this.arrivals.clear();
      suspectAll();
    };
    this.ends = [
      users.onChange(changed),
      rights.onChange(changed),
      replica.onResync(suspectAll),
      replica.onEvents((events) => events.forEach((event) => this.heard(event))),
      every(runtime.scheduler, LOOK_EVERY_MS, () => this.look()),
    ];
  }

  stop(): void {
    for (const end of this.ends) end();
  }

  /** An SMB client reconnects its handles in a new session, which is then spared like the one that has come here. */
  private spares(from: number, to: number): boolean {
    if (!this.arrivals.has(from) || !this.parts.permissionsDiffer?.()) return false;
    this.arrivals.add(to);
    this.suspects.add(to);
    return true;
  }

  // A logon or an open may have been judged before a change, and reach the log after it.
  private heard({ kind, session, handle }: v1.IEvent): void {
    const arrives = kind === EventKind.sessionOpened || kind === EventKind.sessionMoved;
    if (arrives && session?.owner === this.parts.core.node) this.suspects.add(session.id ?? 0);
    if (kind === EventKind.sessionMoved && session?.owner === this.parts.core.node)
      this.arrivals.add(session.id ?? 0);
    if ((kind !== EventKind.handleOpened && kind !== EventKind.handleChanged) || !handle) return;
    const opener = this.parts.replica.state.session(handle.sessionId ?? 0);
    if (opener?.owner !== this.parts.core.node) return;
    if (!this.mayHave(this.identityOf(opener), handle) || this.isUnexported(opener, handle.share ?? ""))
      this.suspects.add(opener.id);
  }

  private async look(): Promise<void> {
    const { runtime, replica, core } = this.parts;
    // Without its lease a node serves nobody, and its sessions may be another's.
    if (core.options.lease.leftMs() <= 0) return;
    if (this.allSuspect) for (const { id } of replica.state.sessionsOf(core.node)) this.suspects.add(id);
    this.allSuspect = false;
    const suspects = this.suspects;
    this.suspects = new Set();
    let sinceMs = runtime.clock.monotonicMs();
    const sparesArrivals = this.arrivals.size > 0 && this.parts.permissionsDiffer?.() === true;
    if (!sparesArrivals) this.arrivals.clear();
    for (const id of suspects) {
      const session = replica.state.session(id);
      if (session?.owner !== core.node) this.arrivals.delete(id);
      if (this.busy.has(id) || this.arrivals.has(id)) this.suspects.add(id);
      else if (session?.owner === core.node) void this.judge(session);
      if (runtime.clock.monotonicMs() - sinceMs < SLICE_MS) continue;
      await sleep(runtime.scheduler, 0);
      sinceMs = runtime.clock.monotonicMs();
    }
  }

  // Each session by itself: one may wait for storage that hangs.
  private async judge(session: SessionRecord): Promise<void> {
    const { id, principal } = session;
    this.busy.add(id);
    try {
      if (await this.revoke(session)) this.suspects.add(id);
    } catch (error) {
      this.parts.runtime.log.debug({ session: id, principal, error: String(error) }, "not revoked yet");
      this.suspects.add(id);
    } finally {
      this.busy.delete(id);
    }
  }

  /** False: nothing was left to revoke. */
  private async revoke(session: SessionRecord): Promise<boolean> {
    const { id, principal, login, resumeToken, replacedBy } = session;
    const { runtime, core, users, rights } = this.parts;
    const owned = core.sessions.get(id);
    const seal = login || owned?.login;
    if (seal && !users.isLoginRecordValid(seal, resumeToken)) {
      // One that another has replaced is not served, and has only handles that wait for their client.
      if (owned === undefined || replacedBy !== 0) return this.close(id, () => true, "its login was revoked");
      await endRevoked(core, owned);
      runtime.log.info({ session: id, principal }, "a session was ended: its login was revoked");
      return true;
    }
    // Its client could not close them: their filehandles are stale.
    const isUnexported = ({ share }: HandleRecord) => this.isUnexported(session, share);
    if (session.posix && (await this.close(id, isUnexported, "its NFS export has ended"))) return true;
    const identity = this.identityOf(session);
    if ([...core.options.shares.keys()].every((share) => rights.rightOf(identity, share) === "write"))
      return false;
    return this.close(id, (handle) => !this.mayHave(identity, handle), "the right to its share was revoked");
  }

  /** Closes handles as an operator would: what runs on them ends first. False: there were none. */
  private async close(
    session: number,
    which: (handle: HandleRecord) => boolean,
    reason: string,
  ): Promise<boolean> {
    const { runtime, replica } = this.parts;
    const commands: v1.ICommand[] = [];
    let seen = 0;
    for (const handle of replica.state.handlesOfSession(session)) {
      if (LIVE.has(handle.state) && which(handle))
        commands.push({ forceClose: { handleId: handle.id, reason, whenIdle: true } });
      if (++seen % SLICE_HANDLES === 0) await sleep(runtime.scheduler, 0);
    }
    for (let from = 0; from < commands.length; from += limits.batchCommandsMax)
      await replica.propose({ batch: { commands: commands.slice(from, from + limits.batchCommandsMax) } });
    return commands.length > 0;
  }

  /** Groups of the domain are not replicated. After a failover they are checked when the client reconnects its handles. */
  private identityOf({ id, principal, login }: SessionRecord): Identity {
    const { core } = this.parts;
    const peer = core.sessions.get(id)?.peer;
    return core.identityOf(peer ?? { principal, identity: login ? undefined : absentDomainUser(principal) });
  }

  /** An NFS client that has not come to this node yet resumes only the sessions of its exports, and the others expire. */
  private isUnexported({ id, principal }: SessionRecord, share: string): boolean {
    const peer = this.parts.core.sessions.get(id)?.peer;
    if (peer?.protocol !== "nfs" || this.isWithheld(share)) return false;
    return this.parts.rights.exposures?.get(share)?.nfsExport(peer.address)?.principal !== principal;
  }

  /** Calls on such a share are denied, but no right was taken away: its handles and locks wait until it is served again. */
  private isWithheld(name: string): boolean {
    return this.parts.rights.catalog?.withheld.some(({ share }) => share.name === name) ?? false;
  }

  private mayHave(identity: Identity, { share, grantedAccess }: v1.IHandleRecord): boolean {
    const right = this.parts.rights.rightOf(identity, share ?? "");
    if (right === "write" || this.isWithheld(share ?? "")) return true;
    return right === useOf({ desiredAccess: grantedAccess ?? 0, disposition: v1.Disposition.OPEN });
  }
}

const LIVE: ReadonlySet<v1.HandleState> = new Set([
  v1.HandleState.HANDLE_OPEN,
  v1.HandleState.HANDLE_PENDING,
]);
