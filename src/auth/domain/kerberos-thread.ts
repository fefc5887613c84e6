/**
 * The Kerberos library on a thread of its own: its calls read krb5.conf and the keytab, and may run plugins.
 * The thread pool would not do, because the library keeps the text of an error in the thread that had it.
 */
import { Worker } from "node:worker_threads";
import type { Scheduler } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Acceptor } from "./gssapi.js";
import { KerberosError } from "./krb5.js";
import type { Call, Outcome } from "./kerberos-worker.js";
import { Turns } from "./turns.js";

export class KerberosThread {
  private readonly worker = new Worker(new URL("./kerberos-worker.js", import.meta.url));
  private readonly turns: Turns;
  private settle: (outcome: Outcome) => void = () => {};
  private ending: Outcome | null = null;

  private constructor(scheduler: Scheduler) {
    this.turns = new Turns(scheduler, "Kerberos", (why) =>
      unavailable(`${why}: check the file systems of the keytab and of krb5.conf`),
    );
    const end = (why: string) => this.settle((this.ending ??= { message: `the thread has ended (${why})` }));
    this.worker
      .on("message", (outcome: Outcome) => this.settle(outcome))
      .on("error", ({ message }: Error) => end(message))
      .on("exit", (code) => end(`exit code ${code}`));
  }

  /** Rejects with an Error whose message says what to install. */
  static async start(scheduler: Scheduler): Promise<KerberosThread> {
    const thread = new KerberosThread(scheduler);
    const outcome = await thread.nextOutcome();
    thread.worker.unref();
    if ("message" in outcome) throw new Error(outcome.message);
    return thread;
  }

  close(): void {
    void this.worker.terminate();
  }

  /** Rejects with KerberosError, or with NOT_READY in words for an operator. */
  call<M extends keyof Acceptor>(
    method: M,
    ...given: Parameters<Acceptor[M]>
  ): Promise<ReturnType<Acceptor[M]>> {
    // A view would take its whole buffer along, and the caller may reuse that before this call's turn.
    const args = given.map((arg) => (typeof arg === "string" ? arg : new Uint8Array(arg)));
    return this.turns.take(async () => {
      this.worker.postMessage({ method, args } satisfies Call);
      const outcome = await this.nextOutcome();
      if ("value" in outcome) return outcome.value as ReturnType<Acceptor[M]>;
      const { message, kerberos } = outcome;
      throw kerberos ? new KerberosError(message, kerberos.code, kerberos.token) : unavailable(message);
    });
  }

  private async nextOutcome(): Promise<Outcome> {
    return this.ending ?? new Promise((resolve) => (this.settle = resolve));
  }
}

function unavailable(why: string): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_READY, `Kerberos: ${why}`);
}
