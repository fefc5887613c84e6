import { connect, type Socket } from "node:net";
import { APP_HOST } from "./ports.js";

const TICK_MS = 250;
/** An app that responds sooner is never probed, so its log has only its clients' requests. */
const PROBE_AFTER_MS = 500;
/** It names no resource. A server of HTTP/2 rejects it, which is a sign of life too. */
const PROBE = "OPTIONS * HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

/**
 * Tells a hung app from a slow request: the app hangs if it responds neither to any request nor to a probe. Time is counted in
 * ticks, so that which the app spends frozen, or this process stopped, does not count.
 */
export class HangWatch {
  readonly #timer: NodeJS.Timeout;
  /** A request has gone to the app since its last sign of life. */
  #isAsked = false;
  #silentMs = 0;
  #probe: Socket | null = null;

  constructor(
    private readonly port: number,
    hangMs: number,
    app: { isFrozen(): boolean; isAwaited(): boolean; onHung(): void },
  ) {
    this.#timer = setInterval(() => {
      this.#isAsked ||= app.isAwaited();
      if (!this.#isAsked || app.isFrozen()) return;
      this.#silentMs += TICK_MS;
      if (this.#silentMs > hangMs) app.onHung();
      else if (this.#silentMs >= Math.max(PROBE_AFTER_MS, hangMs / 4)) this.#probe ??= this.#sendProbe();
    }, TICK_MS);
  }

  asked(): void {
    this.#isAsked = true;
  }

  responded(): void {
    this.#isAsked = false;
    this.#silentMs = 0;
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#probe?.destroy();
  }

  #sendProbe(): Socket {
    const socket = connect(this.port, APP_HOST, () => {
      socket.write(PROBE);
      // The kernel accepts for an app that hangs, but only the app closes.
      socket.on("close", () => this.responded());
    });
    socket.on("data", () => socket.destroy()).on("error", () => {});
    return socket.on("close", () => (this.#probe = null));
  }
}
