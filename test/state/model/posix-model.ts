import { v1 } from "../../../src/wire/index.js";
import { READ, WRITE } from "../harness.js";
import type { Response } from "./programs.js";
import { conflicts } from "./rules.js";

const { ErrorCode } = v1;

/** The last one stands for all that follow. */
export const BYTES = 10;
/** The client with the rules of SMB. Those before it have POSIX sessions. */
export const SMB = 2;

export interface ModelOpen {
  readonly id: string;
  readonly client: number;
  readonly owner: string;
  access: number;
  share: number;
  sequence: number;
}

interface LockedByte {
  readonly at: number;
  readonly through: ModelOpen;
  /** Empty: of SMB. */
  readonly owner: string;
  readonly exclusive: boolean;
}

/** The opens and locks of one file, byte by byte, in the words of semantics.md P2 and P3. No node, move or restart changes them. */
export class PosixModel {
  opens: ModelOpen[] = [];
  private bytes: LockedByte[] = [];

  opensOf(client: number): ModelOpen[] {
    return this.opens.filter((open) => open.client === client);
  }

  open(wanted: ModelOpen): Response {
    const own = this.opensOf(wanted.client).find(
      ({ client, owner }) => client !== SMB && owner === wanted.owner,
    );
    if (this.opens.some((other) => other !== own && conflicts(other, wanted)))
      return ErrorCode.SHARING_VIOLATION;
    if (own === undefined) this.opens.push(wanted);
    else
      Object.assign(own, {
        access: own.access | wanted.access,
        share: own.share & wanted.share,
        sequence: own.sequence + 1,
      });
    return "done";
  }

  downgrade(open: ModelOpen, access: number, share: number, ifSequence: number): Response {
    if (ifSequence !== open.sequence) return ErrorCode.PRECONDITION_FAILED;
    if (access & ~open.access || open.share & ~share) return ErrorCode.INVALID_PARAMETER;
    Object.assign(open, { access, share, sequence: open.sequence + 1 });
    return "done";
  }

  close(open: ModelOpen, ifSequence: number): Response {
    if (ifSequence !== 0 && ifSequence !== open.sequence) return ErrorCode.PRECONDITION_FAILED;
    this.opens = this.opens.filter((other) => other !== open);
    this.bytes = this.bytes.filter(({ through }) => through !== open);
    return "done";
  }

  lock(
    through: ModelOpen,
    owner: string,
    {
      offset,
      length,
      exclusive,
      unlock,
    }: { offset: number; length: number; exclusive: boolean; unlock: boolean },
  ): Response {
    const range = Array.from({ length: length || BYTES - offset }, (_, i) => offset + i);
    if (!unlock) {
      if (owner !== "" && (through.access & (exclusive ? WRITE : READ | WRITE)) === 0)
        return ErrorCode.ACCESS_DENIED;
      if (range.some((at) => this.keepsOut(through, owner, at, exclusive))) return ErrorCode.LOCK_NOT_GRANTED;
    }
    this.bytes = this.bytes.filter((byte) => !(isOwners(byte, through, owner) && range.includes(byte.at)));
    if (!unlock) this.bytes.push(...range.map((at) => ({ at, through, owner, exclusive })));
    return "done";
  }

  keepsOut(through: ModelOpen, owner: string, at: number, exclusive: boolean): boolean {
    return this.bytes.some((byte) => {
      if (byte.at !== at || isOwners(byte, through, owner)) return false;
      return owner === "" && byte.through === through ? exclusive : exclusive || byte.exclusive;
    });
  }

  stopsIo(through: ModelOpen, at: number, write: boolean): boolean {
    return this.bytes.some((byte) => {
      if (byte.at !== at || (byte.owner !== "" && through.client !== SMB)) return false;
      return byte.through === through ? write && !byte.exclusive : write || byte.exclusive;
    });
  }
}

function isOwners(byte: LockedByte, through: ModelOpen, owner: string): boolean {
  return owner !== "" && byte.owner === owner && byte.through.client === through.client;
}
