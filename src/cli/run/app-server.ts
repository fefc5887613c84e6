import { subscribe } from "node:diagnostics_channel";
import type { KeyDiagnostics } from "../../client/keys/routing/diagnostics.js";
import { hostMs } from "../../watchdog/processes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { duration, printable } from "../../wire/format.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { Guard } from "../lock/guard.js";
import { App } from "./app.js";
import { AppObjects } from "./app-objects.js";
import type { Ending } from "./app-process.js";
import { Fence, FROZEN_MS_MAX } from "./fence.js";
import { createListener } from "./listener.js";
import { join, type Membership } from "./membership.js";
import { listenAt } from "./ports.js";
import type { Address, Settings } from "./settings.js";

/** Requests fail in bursts, and clients decide how many there are. */
const ERROR_EVERY_MS = 1_000;

/** One server of `holdfast run`, from its start to its end. It ends with its app, and a service manager starts it again. */
export class AppServer {
  readonly app: App;
  readonly #guard = new Guard();
  readonly #fence: Fence;
  readonly #membership: Membership;
  readonly #counts = { freezes: 0, forwarded: 0 };
  #objects: AppObjects | undefined;
  #state: "starting" | "serving" | "ending" = "starting";
  /** The first reason to end. Null: a signal. */
  #ending: Ending | null = null;
  #onEnding = () => {};
  #isCutOff = false;
  #errorAtMs = -Infinity;

  constructor(
    private readonly context: CliContext,
    private readonly settings: Settings,
    descriptors: readonly number[],
  ) {
    const [guard, program] = [this.#guard, settings.words[0]];
    const sayOfApp = (line: string) => this.app.process !== null && this.#say(line);
    const tooLong = () => this.#cutOff(`the lease has not come back within ${duration(FROZEN_MS_MAX)}`);
    this.#fence = new Fence(guard, settings.leaseMs, {
      onFrozen: () => {
        this.#counts.freezes++;
        sayOfApp(`the lease is running out: ${program} is frozen`);
      },
      onThawed: () => sayOfApp(`the lease is back: ${program} goes on`),
      // A server without an app has nothing to end, and waits for the cluster.
      onFrozenTooLong: () => this.app.process !== null && tooLong(),
    });
    const onFailed = (ending: Ending) => (this.#fence.isOverdue ? tooLong() : this.end(ending));
    const isFrozen = () => this.#fence.isFrozen;
    this.app = new App({ settings, guard, descriptors, isFrozen, onFailed }, (line) => this.#say(line));
    this.#membership = join(context, settings, guard, {
      // Unlike the close of an object, this is awaited for as long as it takes.
      onRecall: ({ key }) => this.app.forget(key),
      onLeaseLost: () => this.#cutOff("the cluster has declared this server down"),
    });
  }

  /** Resolves with the exit code, when nothing of the app is left. */
  async run(): Promise<number> {
    const ended = new Promise<void>((resolve) => (this.#onEnding = resolve));
    this.#start().catch((error: unknown) => this.end({ error }));
    await ended;
    await this.#stop();
    const ending = this.#ending ?? { code: this.app.code };
    if ("error" in ending) throw ending.error;
    return ending.code;
  }

  end(ending: Ending | null): void {
    if (this.#state === "ending") return;
    [this.#state, this.#ending] = ["ending", ending];
    this.app.close();
    if (ending !== null && "line" in ending) this.#say(ending.line);
    this.#onEnding();
  }

  #cutOff(why: string): void {
    const killed = this.app.process === null ? "" : `, so ${this.settings.words[0]} was killed`;
    this.#isCutOff = true;
    void this.app.process?.kill();
    this.end({
      code: EXIT.unavailable,
      line: `${why}${killed}. Next: holdfast status, and start this command again`,
    });
  }

  /** An app with keys listens before its server can get any. */
  async #start(): Promise<void> {
    const { settings } = this;
    const { keys } = this.#membership;
    const isOpen = () => this.#state !== "ending";
    if (settings.metrics !== null) await this.#serveMetrics(settings.metrics);
    const [, isTaken] = await Promise.all([this.#guard.ready(), this.#membership.checkPeers()]);
    if (isTaken)
      this.#say(
        `waiting for the lease of another server ${settings.name} to end. If that still runs, choose another --name`,
      );
    if (settings.key !== null) await this.app.ready();
    if (!isOpen()) return;
    const host = {
      isOpen,
      onError: (error: unknown) => this.#onError(error),
      onFailed: (ending: Ending) => this.end(ending),
    };
    const objects = (this.#objects = new AppObjects(keys, settings, this.app, host));
    await keys.register();
    // The lease ends before the app of a server that has left, which has no key by then.
    this.#fence.follow(() => (isOpen() || this.app.seenKeys > 0 ? keys.leaseLeftMs() : settings.leaseMs));
    // Two servers that start together have not seen each other before.
    await this.#membership.checkPeers();
    if (!isOpen()) return;
    await listenAt(createListener(objects.listeners), settings.listen, "--listen");
    if (!isOpen()) return;
    if (settings.key === null) objects.keepSingle();
    this.#state = "serving";
    this.#say(`server ${settings.name} of group ${settings.group} takes requests at ${settings.address}`);
  }

  async #stop(): Promise<void> {
    const { keys } = this.#membership;
    const hasLeft =
      !this.#isCutOff &&
      (await keys.leave().then(
        () => true,
        () => false,
      ));
    if (hasLeft) this.#fence.lift();
    else void this.app.process?.kill();
    await this.app.stop();
    // Otherwise the guard reports the end of this process, so that the keys need not wait for the lease.
    if (hasLeft) await this.#guard.close();
  }

  async #serveMetrics(address: Address): Promise<void> {
    const { createMetricsServer } = await import("./metrics.js").catch((cause: unknown) => {
      const next = "install Holdfast with its optional dependencies";
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, "--metrics needs the package prom-client", {
        next,
        cause,
      });
    });
    subscribe("holdfast:forward", (message) => {
      if ((message as KeyDiagnostics["forward"]).outcome !== "unserved") this.#counts.forwarded++;
    });
    const { app } = this;
    const figures = () => ({
      run_app_up: Number(app.process?.state === "serving" && !this.#fence.isFrozen),
      run_app_frozen: Number(this.#fence.isFrozen),
      run_keys: app.seenKeys,
      run_lease_left_seconds: Math.max(0, this.#membership.keys.leaseLeftMs()) / 1_000,
      run_app_starts_total: app.counts.starts,
      run_freezes_total: this.#counts.freezes,
      run_releases_total: app.counts.releases,
      run_requests_total: this.#objects?.requests.counts.requests ?? 0,
      run_forwarded_total: this.#counts.forwarded,
      run_replays_total: this.#objects?.requests.counts.replays ?? 0,
    });
    const isReady = () => this.#state === "serving" && !this.#fence.isFrozen;
    await listenAt(createMetricsServer(figures, isReady), address, "--metrics");
  }

  #onError(error: unknown): void {
    if (this.#state === "ending" || hostMs() < this.#errorAtMs + ERROR_EVERY_MS) return;
    this.#errorAtMs = hostMs();
    this.#say(`a request has failed: ${HoldfastError.from(error).message}`);
  }

  #say(line: string): void {
    this.context.say(`holdfast: ${printable(line)}`);
  }
}
