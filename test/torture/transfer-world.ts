import assert from "node:assert/strict";
import type { Handle } from "../../src/client/index.js";
import { Transfers } from "../../src/coordinator/index.js";
import type { v1 } from "../../src/wire/index.js";
import { TortureWorld } from "./world.js";

/** A cluster that moves what an operator says. */
export class TransferWorld extends TortureWorld {
  private readonly transfers = new Map<string, Transfers>();

  async startMoving(): Promise<void> {
    await this.start();
    for (const { name } of this.nodes) this.driveBy(name);
  }

  /** A process that was started again drives operations again. */
  driveBy(name: string): void {
    const node = this.node(name);
    assert(node?.process && node.replica);
    this.transfers.set(name, new Transfers({ runtime: node.process.runtime(), replica: node.replica }));
  }

  plan(request: v1.ITransferRequest): Promise<v1.ITransferPlan> {
    return this.driver().plan(request);
  }

  /** Moves a handle alone, and waits until that is done. */
  move(handle: Handle, to: string): Promise<v1.IOperationRecord> {
    return this.transfer({ handleId: Buffer.from(handle.id, "hex"), to });
  }

  /** Moves what is named, and waits until that is done. */
  async transfer(request: v1.ITransferRequest): Promise<v1.IOperationRecord> {
    const begun = await this.driver().begin(request);
    const now = (): v1.IOperationRecord | undefined =>
      [...this.state.operations()].find(({ id }) => id === begun.id);
    await this.until("the operation has ended", () => now()?.state !== "running");
    const ended = now() ?? {};
    assert.equal(ended.state, "done", ended.error ?? "");
    return ended;
  }

  private driver(): Transfers {
    const found = this.transfers.get(this.leader()?.name ?? "");
    assert(found, "somebody leads");
    return found;
  }
}
