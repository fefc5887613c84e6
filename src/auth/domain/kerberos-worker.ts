/** The thread of kerberos-thread.ts. Its first response says whether the library could be loaded. */
import { parentPort } from "node:worker_threads";
import { type Acceptor, loadGssapi } from "./gssapi.js";
import { KerberosError } from "./krb5.js";

export interface Call {
  readonly method: keyof Acceptor;
  readonly args: readonly unknown[];
}

export type Outcome =
  | { readonly value: unknown }
  | { readonly message: string; readonly kerberos?: Pick<KerberosError, "code" | "token"> };

function failure(error: unknown): Outcome {
  const { message } = error as Error;
  return error instanceof KerberosError
    ? { message, kerberos: { code: error.code, token: error.token } }
    : { message };
}

const respond = (outcome: Outcome) => parentPort?.postMessage(outcome);

try {
  const gssapi = await loadGssapi();
  parentPort?.on("message", ({ method, args }: Call) => {
    try {
      respond({ value: Reflect.apply(gssapi[method], gssapi, args) });
    } catch (error) {
      respond(failure(error));
    }
  });
  respond({ value: null });
} catch (error) {
  respond(failure(error));
}
