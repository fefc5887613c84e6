import type { MemberChange } from "../replica/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { isUnspecified, parseAddress } from "../wire/address.js";
import { NODE_NAME, NODE_NAME_WORDS } from "../wire/address.js";

/**
 * The member that a change is about. A new one is validated like one in a configuration file: Raft uses only its id, so an
 * invalid name or address would be noticed much later. Without an id it gets the next unused one. An existing one is found by id or name; its other fields come from
 * the state.
 * @param used the ids of current and former members
 * @throws HoldfastError INVALID_ARGUMENT, or NO_CHANGE if the member already exists as requested.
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
  const name = asked.name ?? "";
  const grpc = asked.grpcAddress ?? "";
  const http = asked.httpAddress ?? "";
  const highest = Math.max(0, ...used, ...present.map((member) => member.raftId ?? 0));
  // A request without an id that is sent twice finds its member by name.
  const raftId = asked.raftId || (present.find((member) => member.name === name)?.raftId ?? highest + 1);
  const above = asked.raftId ? `take the next free number: --id ${highest + 1}` : "give another name";
  if (raftId > limits.raftIdMax)
    throw invalid(`member id ${raftId} is not between 1 and ${limits.raftIdMax}`, above);
  if (!NODE_NAME.test(name))
    throw invalid(`member name ${JSON.stringify(name)} must be ${NODE_NAME_WORDS}`, "give another name");
  mustBeDialable(grpc, "give the address where it listens for gRPC");
  if (http !== "") mustBeDialable(http, "give the address where it listens for HTTP");
  for (const member of present) {
    if (member.raftId === raftId && member.name === name && member.grpcAddress === grpc)
      throw new HoldfastError(ErrorCode.NO_CHANGE, `${name} is already member ${raftId}`, {
        next: LIST_MEMBERS,
      });
    if (member.raftId === raftId || member.name === name)
      throw invalid(
        `${member.name} is member ${member.raftId}; a new member needs an unused name and an id that was never used`,
        above,
      );
    if (member.grpcAddress === grpc)
      throw invalid(
        `${member.name} (member ${member.raftId}) has the address ${grpc}`,
        "give the new member's own address",
      );
  }
  // Peers remember the disk of that id, and would treat the new one as wiped.
  if (used.includes(raftId)) throw invalid(`member id ${raftId} was used before`, above);
  return { ...asked, raftId };
}

/**
 * An existing member with new addresses; an omitted address is unchanged.
 * @throws HoldfastError INVALID_ARGUMENT, UNKNOWN_MEMBER, or NO_CHANGE if it already has these addresses.
 */
export function movedMember(asked: v1.IMemberRecord, present: readonly v1.IMemberRecord[]): v1.IMemberRecord {
  const found = present.find(({ name }) => name === asked.name);
  if (found === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_MEMBER, `there is no member ${asked.name}`, {
      next: LIST_MEMBERS,
    });
  const grpcAddress = asked.grpcAddress || (found.grpcAddress ?? "");
  const httpAddress = asked.httpAddress || (found.httpAddress ?? "");
  for (const address of [grpcAddress, httpAddress])
    if (address !== "") mustBeDialable(address, "give an address that others can reach");
  const taken = present.find((member) => member !== found && member.grpcAddress === grpcAddress);
  if (taken !== undefined)
    throw invalid(
      `${taken.name} (member ${taken.raftId}) has the address ${grpcAddress}`,
      "give the member's own address",
    );
  if (grpcAddress === found.grpcAddress && httpAddress === (found.httpAddress ?? ""))
    throw new HoldfastError(ErrorCode.NO_CHANGE, `${found.name} already has the address ${grpcAddress}`, {
      next: LIST_MEMBERS,
    });
  return { ...found, grpcAddress, httpAddress };
}

const LIST_MEMBERS = "holdfast members";

/** Port 0 and wildcard addresses are valid for a listener, but peers cannot dial them. */
function mustBeDialable(address: string, next: string): void {
  const parsed = parseAddress(address);
  if (parsed === null || parsed.port === 0 || isUnspecified(parsed.host))
    throw invalid(`address ${JSON.stringify(address)} is not host:port`, next);
}

function invalid(message: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });
}
