import type { ChildProcess } from "node:child_process";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { appHandler, type ReviewedHandler } from "../../client/keys/routing/forward.js";
import { hostMs } from "../../watchdog/processes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { duration } from "../../wire/format.js";
import { EXIT } from "../exit-codes.js";
import type { Guard } from "../lock/guard.js";
import { withOriginalBytes } from "../lock/inheritance.js";
import { HangWatch } from "./hang-watch.js";
import { APP_HOST, freePort, isListening } from "./ports.js";
import type { Settings } from "./settings.js";

const POLL_MS = 10;
const NOT_FOUND = 127;
const NOT_RUNNABLE = 126;

/** Why the command ends: with a line and an exit code, or with an error as other commands do. */
export type Ending = { readonly code: number; readonly line?: string } | { readonly error: unknown };

export interface AppHost {
  readonly settings: Settings;
  readonly guard: Guard;
  /** Those above 2 that the app inherits. */
  readonly descriptors: readonly number[];
  isFrozen(): boolean;
  /** The app has ended, or is being killed, although nobody has asked for that. */
  onFailed(ending: Ending): void;
}

/** A request that the app has got. */
export interface Visit {
  /** Empty: it has no key. */
  readonly key: string;
  /** Its response has not begun. */
  isAwaited: boolean;
  /** It is a WebSocket or a stream of events. Few requests are ever asked this. */
  isEndless: () => boolean;
  /** Ends its connection. */
  readonly cut: () => void;
}

/** One run of the app, from its start until none of its processes is left. */
export class AppProcess {
  state: "starting" | "serving" | "stopping" = "starting";
  port = 0;
  forward!: ReviewedHandler;
  /** As shells say it. Zero if the app has left it to SIGTERM to end it. */
  code = 0;
  /** Resolves when it serves, or never will. */
  readonly started: Promise<void>;
  readonly #visits = new Set<Visit>();
  #child: ChildProcess | undefined;
  #exited: Promise<unknown> | undefined;
  #watch: HangWatch | undefined;
  #stopped: Promise<void> | undefined;
  #killAtMs = Infinity;

  constructor(private readonly host: AppHost) {
    this.started = this.#start().catch((error: unknown) => this.#fail({ error }));
  }

  begin(visit: Visit): void {
    this.#visits.add(visit);
    this.#watch?.asked();
  }

  responded(visit: Visit, isEndless = visit.isEndless): void {
    visit.isAwaited = false;
    visit.isEndless = isEndless;
    this.#watch?.responded();
  }

  end(visit: Visit): void {
    this.#visits.delete(visit);
  }

  /** Whether the app may still be at work on a request under this key. */
  isAtWork(key: string): boolean {
    for (const visit of this.#visits) if (visit.key === key && visit.isAwaited) return true;
    return false;
  }

  /** Ends the WebSockets and streams of events of one key, or all. Their clients connect again. */
  cutEndless(key?: string): void {
    for (const visit of this.#visits) if ((key ?? visit.key) === visit.key && visit.isEndless()) visit.cut();
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name);
  }

  /** Lets the requests in flight end, and then sends SIGTERM, and SIGKILL after the grace. Idempotent. */
  stop(): Promise<void> {
    this.state = "stopping";
    return (this.#stopped ??= this.#stop());
  }

  kill(): Promise<void> {
    this.#killAtMs = 0;
    return this.stop();
  }

  async #start(): Promise<void> {
    const { settings, guard, descriptors } = this.host;
    const { words, group, name, startMs, hangMs } = settings;
    const port = (this.port = await freePort({ host: APP_HOST, port: settings.appPort }, "--port"));
    if (this.state !== "starting") return;
    const env = { ...process.env, PORT: String(port), HOLDFAST_GROUP: group, HOLDFAST_SERVER: name };
    guard.tell({ hasEnded: false });
    this.#follow(guard.start(withOriginalBytes({ words, env }, words.length), descriptors, true));
    for (let waitedMs = 0; !(await isListening(port)) && this.state === "starting"; ) {
      const sinceMs = hostMs();
      await sleep(POLL_MS);
      if (!this.host.isFrozen()) waitedMs += Math.min(hostMs() - sinceMs, 10 * POLL_MS);
      if (waitedMs >= startMs)
        throw new HoldfastError(
          ErrorCode.DEADLINE_EXCEEDED,
          `${words[0]} has not listened at ${APP_HOST}:${port} within ${duration(startMs)}, and was killed`,
          { next: "have it listen at $PORT, name its port by --port, or raise --start-timeout" },
        );
    }
    if (this.state !== "starting") return;
    this.state = "serving";
    this.forward = appHandler({ host: APP_HOST, port });
    const line = `${words[0]} has responded to nothing for ${duration(hangMs)}, and was killed. Next: raise --hang if it was only busy`;
    this.#watch = new HangWatch(port, hangMs, {
      isFrozen: () => this.host.isFrozen(),
      isAwaited: () => [...this.#visits].some(({ isAwaited }) => isAwaited),
      onHung: () => this.#fail({ code: EXIT.failure, line }),
    });
  }

  #follow(child: ChildProcess): void {
    const [program] = this.host.settings.words;
    this.#child = child;
    child.on("error", ({ code, message }: NodeJS.ErrnoException) => {
      const line = `${program} cannot be run: ${message}`;
      if (child.pid === undefined) this.#fail({ code: code === "ENOENT" ? NOT_FOUND : NOT_RUNNABLE, line });
    });
    if (child.pid !== undefined) this.#exited = new Promise((resolve) => child.once("exit", resolve));
    child.once("exit", (exitCode, signal) => {
      const code = signal === null ? (exitCode ?? 0) : 128 + constants.signals[signal];
      this.code = signal === "SIGTERM" ? 0 : code;
      const how = signal === null ? `with exit code ${code}` : `by ${signal}`;
      const early = ` before it listened at ${APP_HOST}:${this.port}. Next: run it alone, and in the foreground`;
      this.#fail({ code, line: `${program} has ended ${how}${this.state === "starting" ? early : ""}` });
    });
  }

  #fail(ending: Ending): void {
    if (this.state === "stopping") return;
    void this.kill();
    this.host.onFailed(ending);
  }

  async #stop(): Promise<void> {
    const { guard, settings } = this.host;
    this.#watch?.stop();
    const drainedAtMs = hostMs() + settings.graceMs / 2;
    const isBusy = () => [...this.#visits].some((visit) => !visit.isEndless());
    while (isBusy() && hostMs() < Math.min(drainedAtMs, this.#killAtMs)) await sleep(POLL_MS);
    // Many servers wait for their connections before they exit.
    this.cutEndless();
    if (this.#child === undefined) return;
    this.#killAtMs = Math.min(this.#killAtMs, hostMs() + settings.graceMs);
    await guard.job.end(() => this.#killAtMs);
    // What runs as another user, as under sudo, could not be signalled. The keys stay for as long as it does.
    await guard.job.hasEnded(() => false);
    await this.#exited;
    guard.forget();
  }
}
