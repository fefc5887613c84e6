import type { VfsFile } from "../../vfs/api.js";
import type { KernelGate } from "../../vfs/kernel-gate.js";

interface Written {
  readonly done: () => void;
  readonly failed: (error: unknown) => void;
}

/**
 * Content that is not visible yet: its pieces are written as they come, in any order, also while an fsync runs. The next fsync covers all
 * that were written before it begins.
 */
export class StagedFile {
  private written: Written[] = [];
  private syncing = false;

  constructor(
    private readonly file: VfsFile,
    private readonly gate: KernelGate,
  ) {}

  /** On stable storage when it resolves. `admit` throws when this node may not write any more. */
  async write(offset: number, data: Uint8Array, admit: () => void): Promise<void> {
    await this.gate.run(admit, () => this.file.write(offset, data));
    await new Promise<void>((done, failed) => {
      this.written.push({ done, failed });
      if (!this.syncing) void this.sync();
    });
  }

  close(): Promise<void> {
    return this.file.close();
  }

  private async sync(): Promise<void> {
    this.syncing = true;
    while (this.written.length > 0) {
      const covered = this.written;
      this.written = [];
      try {
        await this.gate.run(
          () => {},
          () => this.file.sync(),
        );
        for (const { done } of covered) done();
      } catch (error) {
        for (const { failed } of covered) failed(error);
      }
    }
    this.syncing = false;
  }
}
