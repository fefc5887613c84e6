import type { Runtime } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";

/** With deploy/keepalived.conf the virtual IP leaves within 1.4 s of a failed /readyz. */
export const ADDRESS_LEAVES_WITHIN_MS = 2_500;

interface Steps {
  /** Rejects new connections, and closes the others. */
  shut(): Promise<void>;
  open(): Promise<void>;
}

/**
 * A client that a drained node has disconnected comes back at once, to the same address. Were it served, it would lose its
 * requests in flight a moment later, when the virtual IP leaves. So connections are rejected until then, and accepted again
 * afterwards, for clients that know no other address.
 */
export class ListenPause {
  private isPaused = false;

  constructor(
    private readonly protocol: string,
    private readonly runtime: Runtime,
    private readonly steps: Steps,
  ) {}

  begin(): void {
    if (this.isPaused) return;
    this.isPaused = true;
    void this.run();
  }

  private async run(): Promise<void> {
    await this.steps.shut();
    while (this.isPaused) {
      await sleep(this.runtime.scheduler, ADDRESS_LEAVES_WITHIN_MS);
      try {
        await this.steps.open();
        this.isPaused = false;
      } catch (error) {
        this.runtime.log.error(
          { error: (error as Error).message },
          `${this.protocol} cannot listen again after the drain`,
        );
      }
    }
  }
}
