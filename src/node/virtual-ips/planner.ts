import type { Replica } from "../../replica/api.js";
import type { Clock } from "../../runtime/api.js";
import { unknownName } from "../../wire/ambiguous.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { Outages } from "./outages.js";
import { AddressPlan, type Move } from "./plan.js";

/** A host that keeps failing, or a rolling restart, should cause neither moves nor warnings. */
const LASTING_MS = 120_000;

/** Changes the plan: at the leader when nodes come and go, and at any node for an operator. */
export class AddressPlanner {
  private imbalance = { moves: "[]", sinceMs: 0 };
  private isProposing = false;
  private readonly outages: Outages;

  constructor(
    private readonly replica: Pick<Replica, "state" | "leader" | "propose" | "readBarrier">,
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly balancesItself: boolean,
    private readonly unreachable: () => readonly string[] = () => [],
  ) {
    this.outages = new Outages(this.plan());
  }

  plan(): AddressPlan {
    return new AddressPlan(this.replica.state, this.unreachable());
  }

  get hasLastingImbalance(): boolean {
    return this.imbalance.moves !== "[]" && this.clock.monotonicMs() - this.imbalance.sinceMs >= LASTING_MS;
  }

  /** A proposal that fails is made again by the next call. */
  async review(): Promise<void> {
    const { replica } = this;
    const plan = this.plan();
    const balancing = plan.balance();
    const nowMs = this.clock.monotonicMs();
    if (JSON.stringify(balancing) !== this.imbalance.moves)
      this.imbalance = { moves: JSON.stringify(balancing), sinceMs: nowMs };
    this.outages.observe(plan, nowMs);
    if (balancing.length === 0) this.outages.spreadAtMs = Infinity;
    const moves =
      nowMs >= this.outages.spreadAtMs || (this.balancesItself && this.hasLastingImbalance)
        ? balancing
        : plan.repairs();
    if (moves.length === 0 || !replica.leader().ready || this.isProposing) return;
    this.isProposing = true;
    await replica.propose({ moveVirtualIps: { moves } });
    this.isProposing = false;
  }

  /** The RPC MoveAddresses. */
  async move(request: v1.IMoveAddressesRequest, deadlineMs: number): Promise<v1.IMoveAddressesReply> {
    const { replica } = this;
    await replica.readBarrier(deadlineMs);
    const plan = this.plan();
    if (plan.addresses.length === 0)
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        "the cluster does not have several virtual IPs",
        {
          next: "holdfast drain NODE moves a single one; to add more, see docs/reference/virtual-ips.md",
        },
      );
    const moves = request.balance
      ? plan.balance()
      : this.checked(plan, request.address ?? "", request.to ?? "");
    if (request.dryRun || moves.length === 0) return { moves };
    const moveVirtualIps = { moves, requestedBy: request.requestedBy ?? "" };
    const { error } = await replica.propose({ moveVirtualIps }, { deadlineMs });
    if (error) throw HoldfastError.fromDetail(error);
    return { moves };
  }

  private checked(plan: AddressPlan, address: string, to: string): Move[] {
    if (!plan.addresses.includes(address)) {
      const text = `there is no virtual IP ${address}; known are ${plan.addresses.join(", ")}`;
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, text, { next: "holdfast addresses" });
    }
    const names = [...this.replica.state.nodes()].map(({ name }) => name);
    if (!names.includes(to)) throw unknownName("node", to, names);
    if (!plan.candidates(address).includes(to)) {
      const text = `${to} cannot take ${address}: it is down, cordoned or cut off from the clients, or its configuration lacks the address`;
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, text, { next: "holdfast nodes" });
    }
    const from = plan.nodeOf(address);
    return from === to ? [] : [{ address, from, to }];
  }
}
