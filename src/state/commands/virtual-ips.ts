import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { fail, type Tx } from "../tx.js";
import { labelProblem } from "../validate.js";

/** Changes where virtual IPs belong: all of them, or none if the proposer saw an older plan. */
export function moveVirtualIps(tx: Tx, command: Decoded<v1.IMoveVirtualIps>): v1.ICommandResult {
  const problem = labelProblem("requested by", command.requestedBy, true);
  if (problem !== null) return problem;
  const { cluster } = tx.store;
  const plan = new Map(cluster.r.virtualIps.map(({ address, node }) => [address ?? "", node ?? ""]));
  const stale = command.moves.find(({ address, from }) => (plan.get(address) ?? "") !== from);
  if (stale !== undefined)
    return fail(ErrorCode.PRECONDITION_FAILED, `the virtual IP ${stale.address} was moved meanwhile`);
  const by = command.requestedBy === "" ? "" : `, requested by ${command.requestedBy}`;
  for (const { address, to } of command.moves) {
    if (to === "") plan.delete(address);
    else plan.set(address, to);
    tx.emit(EventKind.virtualIp, "", `virtual IP ${address} is planned for ${to || "no node"}${by}`);
  }
  cluster.r.virtualIps = [...plan].map(([address, node]) => ({ address, node }));
  tx.store.touch(cluster);
  return {};
}
