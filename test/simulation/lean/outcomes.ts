import { Violation } from "../../../src/testing/sim/index.js";
import { classOf, ErrorCode } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";

/** All copies of a call get one outcome, at every node: after a final error none succeeds, and the other way round (semantics.md B8). */
export class Outcomes {
  private readonly told = new Map<string, string>();

  responded(
    session: v1.ISessionRecord | null,
    { context }: v1.IFileRequest,
    { error }: v1.IFileResponse,
  ): void {
    if (session === null || !context?.request?.sequence) return;
    if (error && !isOutcome(error.code ?? 0, !!context.replay)) return;
    const id = `session ${session.id}, slot ${context.request.slot ?? 0}, call ${context.request.sequence}`;
    const outcome = error ? `${ErrorCode[error.code ?? 0]}` : "success";
    const before = this.told.get(id) ?? outcome;
    if ((before === "success") !== (outcome === "success"))
      throw new Violation("one outcome", `${id} got ${before}, and then ${outcome}`);
    this.told.set(id, outcome);
  }
}

function isOutcome(code: ErrorCode, isReplay: boolean): boolean {
  if (code === ErrorCode.DISK_FULL) return isReplay;
  return classOf(code) === "final" && code !== ErrorCode.REQUEST_MISMATCH;
}
