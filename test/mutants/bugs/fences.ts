import type { Bugs } from "../bug.js";

const FENCING = "coordinator/fencing.js";
const SELF_FENCE = "filenode/lease/self-fence.js";

/** Known bugs of fencing. */
export const FENCE_BUGS = {
  fenceInSharedStall: {
    rule: "fences",
    breaks: "a node with changes in the kernel is fenced although the storage works at no other",
    patches: [[FENCING, " && this.worksElsewhere(revoked)", ""]],
  },
  fenceAtEndOfStall: {
    rule: "fences",
    breaks: "the first node to recover from a shared stall has the others fenced",
    patches: [[FENCING, ">= config.leaseMs + HUNG_MOUNT_MS", "> 0"]],
  },
  fenceByDeposedLeader: {
    rule: "fences",
    breaks: "a leader fences without having a majority confirm its leadership",
    patches: [[FENCING, " || !(await this.stillLeads(node))", ""]],
  },
  fenceOfItself: {
    rule: "fences",
    breaks: "a leader whose own mount hangs runs the fence instead of handing over",
    patches: [[FENCING, "if (node === config.name)", "if (false)"]],
  },
  deadHostSparedInStall: {
    rule: "fences",
    breaks: "a silent host is fenced only while the storage works at another node",
    patches: [
      [
        FENCING,
        "return this.hasLiveHeir(revoked)",
        "return [...this.host.replica.state.nodes()].some(({ name }) => this.host.promises.healthyForMs(name, revoked.sinceMs) > 0)",
      ],
    ],
  },
  stoppedWithWritesInKernel: {
    rule: "fences",
    breaks: "a node confirms its stop, and registers again, while changes are in its kernel",
    patches: [[SELF_FENCE, "this.changes.inFlight === 0 && ", ""]],
  },
} as const satisfies Bugs;
