import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { type AppHost, AppProcess } from "./app-process.js";
import { callApp } from "./app-call.js";
import { type AppKey, keyHeadersOf } from "./app-headers.js";
import { APP_HOST } from "./ports.js";
import type { ReleaseCall } from "./release-call.js";

/** A server that leaves releases all its keys at once, and the app must not get a connection for each. */
const RELEASES_AT_ONCE = 8;

/** A key that the app may have in memory. */
interface Seen extends AppKey {
  /** The protocol in which the app was last asked about it. */
  isHttp2: boolean;
  forgotten?: Promise<void>;
}

/** The app through all its restarts, with the keys that its present process has seen. */
export class App {
  readonly counts = { starts: 0, releases: 0 };
  /** The exit code of the last process. */
  code = 0;
  #process: AppProcess | null = null;
  #isClosing = false;
  readonly #seen = new Map<string, Seen>();
  readonly #releases = Array.from({ length: RELEASES_AT_ONCE }, () => Promise.resolve(""));

  constructor(
    private readonly host: AppHost,
    private readonly say: (line: string) => void,
  ) {}

  get process(): AppProcess | null {
    return this.#process;
  }

  get seenKeys(): number {
    return this.#seen.size;
  }

  hasSeen(name: string): boolean {
    return this.#seen.has(name);
  }

  /** Starts the app if need be, and waits until it listens. `check` throws once the caller may start none. */
  async ready(check: () => void = () => {}): Promise<AppProcess> {
    for (;;) {
      check();
      if (this.#process === null) {
        if (this.#isClosing) throw new HoldfastError(ErrorCode.STOPPING, "the app has ended");
        this.counts.starts++;
        this.#process = new AppProcess(this.host);
      }
      if (this.#process.state === "serving") return this.#process;
      await (this.#process.state === "starting" ? this.#process.started : this.stop());
    }
  }

  /** It is not started again. */
  close(): void {
    this.#isClosing = true;
  }

  /** Resolves when none of its processes is left. */
  async stop(): Promise<void> {
    const stopping = this.#process;
    await stopping?.stop();
    if (stopping === null || this.#process !== stopping) return;
    this.code = stopping.code;
    this.#process = null;
    this.#seen.clear();
  }

  /** The app is about to get a request under this key, or has made it up. */
  see({ key, epoch }: AppKey, isHttp2: boolean): void {
    const seen = this.#seen.get(key);
    if (seen === undefined) this.#seen.set(key, { key, epoch, isHttp2 });
    else seen.isHttp2 = isHttp2;
  }

  /** Resolves when the app remembers nothing of the key from another epoch. */
  async refresh({ key, epoch }: AppKey): Promise<void> {
    const seen = this.#seen.get(key);
    if (seen !== undefined && (seen.epoch !== epoch || seen.forgotten)) await this.forget(key);
  }

  /** Resolves when the app has released the key, or has ended. */
  async forget(name: string): Promise<void> {
    const seen = this.#seen.get(name);
    if (seen !== undefined) await (seen.forgotten ??= this.#forget(seen));
  }

  async #forget(seen: Seen): Promise<void> {
    const { release, key: source, words } = this.host.settings;
    const running = this.#process;
    let why = source === null ? "it moves to a peer" : "there is no --release";
    if (release !== null && running?.state === "serving") {
      const lane = this.counts.releases++ % RELEASES_AT_ONCE;
      const call = () => this.#release(running, release, seen);
      why = await (this.#releases[lane] = (this.#releases[lane] as Promise<string>).then(call));
    }
    if (this.#seen.get(seen.key) !== seen) return;
    if (why === "" || running === null) return void this.#seen.delete(seen.key);
    if (running.state !== "stopping" && !this.#isClosing)
      this.say(
        `${source ? "restarting" : "stopping"} ${words[0]}, which has key ${printable(seen.key)}: ${why}`,
      );
    await this.stop();
    if (source !== null) this.ready().catch(() => {});
  }

  /** Returns why the app may still have the key. Empty: it has not. */
  async #release(running: AppProcess, { method, path }: ReleaseCall, seen: Seen): Promise<string> {
    const { group, graceMs } = this.host.settings;
    if (running.state !== "serving") return "it is stopping";
    if (running.isAtWork(seen.key)) return "a request has not ended in time";
    const url = path.pathOf(seen.key.slice(group.length + 1));
    const { port } = running;
    const rawHeaders = [
      seen.isHttp2 ? ":authority" : "Host",
      `${APP_HOST}:${port}`,
      ...keyHeadersOf(seen, group),
    ];
    const signal = AbortSignal.timeout(graceMs);
    try {
      const { status } = await callApp({
        port,
        isHttp2: seen.isHttp2,
        method,
        url,
        rawHeaders,
        body: Buffer.alloc(0),
        signal,
      });
      return status >= 200 && status < 300 ? "" : `${method} ${url} has got ${status}`;
    } catch (error) {
      return `${method} ${url} has ${signal.aborted ? "no response in time" : `failed: ${(error as Error).message}`}`;
    }
  }
}
