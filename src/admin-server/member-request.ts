import type { MemberChange } from "../replica/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { isUnspecified, parseAddress } from "../wire/address.js";
import { NODE_NAME, NODE_NAME_WORDS } from "../wire/address.js";

/**
 * The member that a change is about. A new one is checked like one in a configuration file: the change itself is counted
 * by its id alone, so a name or an address that cannot be used would stay in the group and be found out much later. Of a
 * present one only id or name matter; the rest is what the state has, whatever the request says.
 *
 * @param used numbers that members have had, present or not
 * @throws HoldfastError INVALID_ARGUMENT, or NO_CHANGE for a member that is there already just as asked for.
 */
export function memberOf(
  action: MemberChange["action"],
  asked: v1.IMemberRecord,
  present: readonly v1.IMemberRecord[],
  used: readonly number[] = [],
): v1.IMemberRecord {
  if (action === "add-learner") return newMember(asked, present, used);
  const byId = present.find((member) => member.raftId === asked.raftId);
  const found = asked.raftId ? byId : present.find((member) => member.name === asked.name);
  return found ?? asked;
}

function newMember(
  asked: v1.IMemberRecord,
  present: readonly v1.IMemberRecord[],
  used: readonly number[],
): v1.IMemberRecord {
  const raftId = asked.raftId ?? 0;
  const name = asked.name ?? "";
  const grpc = asked.grpcAddress ?? "";
  const http = asked.httpAddress ?? "";
  const highest = Math.max(0, ...used, ...present.map((member) => member.raftId ?? 0));
  const above = `take the next free number: --id ${highest + 1}`;
  if (raftId < 1 || raftId > limits.raftIdMax)
    throw refused(`member id ${raftId} is not between 1 and ${limits.raftIdMax}`, above);
  if (!NODE_NAME.test(name))
    throw refused(`member name ${JSON.stringify(name)} must be ${NODE_NAME_WORDS}`, "give another name");
  mustBeDialable(grpc, "give the address where it listens for gRPC");
  if (http !== "") mustBeDialable(http, "give the address where it listens for HTTP");
  for (const member of present) {
    if (member.raftId === raftId && member.name === name && member.grpcAddress === grpc)
      throw new HoldfastError(ErrorCode.NO_CHANGE, `${name} is already member ${raftId}`, { next: LOOK });
    if (member.raftId === raftId || member.name === name)
      throw refused(
        `${member.name} is member ${member.raftId}; a new member needs an unused name and an id that was never used`,
        above,
      );
    if (member.grpcAddress === grpc)
      throw refused(
        `${member.name} (member ${member.raftId}) has the address ${grpc}`,
        "give the new member's own address",
      );
  }
  // Its former disk is remembered: the others would take the new one for a wiped one.
  if (used.includes(raftId)) throw refused(`member id ${raftId} was used before`, above);
  return asked;
}

/**
 * A present member at another place; what is not given stays.
 *
 * @throws HoldfastError INVALID_ARGUMENT, UNKNOWN_MEMBER, or NO_CHANGE for one that is known there.
 */
export function movedMember(asked: v1.IMemberRecord, present: readonly v1.IMemberRecord[]): v1.IMemberRecord {
  const found = present.find(({ name }) => name === asked.name);
  if (found === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_MEMBER, `there is no member ${asked.name}`, { next: LOOK });
  const grpcAddress = asked.grpcAddress || (found.grpcAddress ?? "");
  const httpAddress = asked.httpAddress || (found.httpAddress ?? "");
  for (const address of [grpcAddress, httpAddress])
    if (address !== "") mustBeDialable(address, "give an address that others can reach");
  const taken = present.find((member) => member !== found && member.grpcAddress === grpcAddress);
  if (taken !== undefined)
    throw refused(
      `${taken.name} (member ${taken.raftId}) has the address ${grpcAddress}`,
      "give the member's own address",
    );
  if (grpcAddress === found.grpcAddress && httpAddress === (found.httpAddress ?? ""))
    throw new HoldfastError(ErrorCode.NO_CHANGE, `${found.name} already has the address ${grpcAddress}`, {
      next: LOOK,
    });
  return { ...found, grpcAddress, httpAddress };
}

const LOOK = "holdfast members";

/** Port 0 and "all addresses of this host" are wishes to a listener, and nothing that others could dial. */
function mustBeDialable(address: string, next: string): void {
  const parsed = parseAddress(address);
  if (parsed === null || parsed.port === 0 || isUnspecified(parsed.host))
    throw refused(`address ${JSON.stringify(address)} is not host:port`, next);
}

function refused(message: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });
}
