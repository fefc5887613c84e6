import { v1 } from "../../wire/index.js";
import type { LockName } from "../../wire/named-locks.js";
import { bytesOf, type Id, idOf, own } from "../ids.js";
import { Kind, numberKey } from "../keys.js";
import type { Full } from "../record.js";
import { Row } from "../row.js";

export type ClaimRecord = Full<v1.ILockClaimRecord>;

/** A holder's claim to a named lock. */
export class ClaimRow extends Row {
  readonly id: Id;
  readonly r: ClaimRecord;

  constructor(from: ClaimRecord) {
    super();
    this.id = idOf(from.id);
    this.r = {
      number: from.number,
      id: own(from.id),
      share: from.share,
      name: from.name,
      shared: from.shared,
      timeoutMs: from.timeoutMs,
      token: from.token,
      away: from.away,
      changedMs: from.changedMs,
      changedRevision: from.changedRevision,
      openedMs: from.openedMs,
      principal: from.principal,
      clientName: from.clientName,
      clientAddress: from.clientAddress,
      clientGuid: own(from.clientGuid),
      sessionId: from.sessionId,
      node: from.node,
      value: from.value,
      processId: own(from.processId),
      recalled: from.recalled,
      revoked: from.revoked,
    };
  }

  diskKey(): Uint8Array {
    return numberKey(Kind.lockClaim, this.r.number);
  }

  encode(): Uint8Array {
    return v1.LockClaimRecord.encode(this.r).finish();
  }
}

/** A holder that has released or lost its lock, or a process whose end was reported. */
export class EndedHolderRow extends Row {
  constructor(
    readonly number: number,
    readonly id: Id,
    readonly untilMs: number,
  ) {
    super();
  }

  diskKey(): Uint8Array {
    return numberKey(Kind.endedHolder, this.number);
  }

  encode(): Uint8Array {
    const { number, untilMs } = this;
    return v1.EndedHolderRecord.encode({ number, id: bytesOf(this.id), untilMs }).finish();
  }
}

/** A name that is held or waited for. It is derived from the claims, and goes with the last of them. */
export interface NamedLock extends LockName {
  /** After a load they are in another order than that of their grants. */
  readonly holders: Set<ClaimRow>;
  /** The waiters whose callers are present, in the order of their turns. */
  readonly queue: ClaimRow[];
}

export class NamedLockTable {
  readonly claims = new Map<Id, ClaimRow>();
  /** In the order of their ends. */
  readonly ended = new Map<Id, EndedHolderRow>();
  /** The claims of each process that has a watchdog, in the order of their numbers. */
  readonly byProcess = new Map<Id, Set<ClaimRow>>();
  heldCount = 0;
  readonly #locks = new Map<string, NamedLock>();

  lockOf(share: string, name: string): NamedLock | undefined {
    return this.#locks.get(lockKey(share, name));
  }

  add(claim: ClaimRow): void {
    this.claims.set(claim.id, claim);
    this.#enter(claim);
    if (claim.r.processId.length === 0) return;
    const process = idOf(claim.r.processId);
    this.byProcess.set(process, (this.byProcess.get(process) ?? new Set()).add(claim));
  }

  remove(claim: ClaimRow): void {
    this.claims.delete(claim.id);
    this.#leave(claim);
    if (claim.r.processId.length === 0) return;
    const process = idOf(claim.r.processId);
    const claims = this.byProcess.get(process);
    if (claims?.delete(claim) && claims.size === 0) this.byProcess.delete(process);
  }

  setAway(claim: ClaimRow, away: boolean): void {
    if (claim.r.away === away) return;
    this.#leave(claim);
    claim.r.away = away;
    this.#enter(claim);
  }

  /** Makes the first waiter a holder. */
  grantFirst(lock: NamedLock, token: number): void {
    const claim = lock.queue.shift() as ClaimRow;
    claim.r.token = token;
    lock.holders.add(claim);
    this.heldCount += 1;
  }

  #enter(claim: ClaimRow): void {
    const { share, name, away, token, number } = claim.r;
    if (away) return;
    let lock = this.lockOf(share, name);
    if (lock === undefined) {
      lock = { share, name, holders: new Set(), queue: [] };
      this.#locks.set(lockKey(share, name), lock);
    }
    if (token === 0) lock.queue.splice(lock.queue.findLastIndex(({ r }) => r.number < number) + 1, 0, claim);
    else {
      lock.holders.add(claim);
      this.heldCount += 1;
    }
  }

  #leave(claim: ClaimRow): void {
    const { share, name, away } = claim.r;
    const lock = this.lockOf(share, name);
    if (away || lock === undefined) return;
    if (lock.holders.delete(claim)) this.heldCount -= 1;
    else lock.queue.splice(lock.queue.indexOf(claim), 1);
    if (lock.holders.size + lock.queue.length === 0) this.#locks.delete(lockKey(share, name));
  }
}

/** No name has a NUL. */
export function lockKey(share: string, name: string): string {
  return share === "" ? name : `${share}\0${name}`;
}
