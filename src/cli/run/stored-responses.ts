/** `--idempotent`: a key's entry for each `Idempotency-Key`. It is committed before the app is asked, and again with the response. */
import { createHash, hash } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Http2ServerResponse } from "node:http2";
import { hasCode } from "../../client/keys/key-commands.js";
import type { Entries, ObjectKey } from "../../client/keys/objects/object-api.js";
import { ErrorCode } from "../../wire/errors.js";
import { headersOf, type WholeResponse } from "./app-call.js";
import { Rejection, valuesOf } from "./key-source.js";
import { isChanging } from "./key-state.js";

const DAY = { ttlMs: 24 * 3_600_000 };
/** With its headers and in Base64, it has to fit an entry. */
export const STORED_BODY_BYTES_MAX = 32 * 1024;

interface Attempt {
  readonly fingerprint: string;
  /** `lost`: the app has responded, but that did not fit. It has the length of `open`, so it fits where that did. */
  readonly outcome: "open" | "lost" | "kept";
  readonly response?: Omit<WholeResponse, "body"> & { readonly body: string };
}

/** The name of a request's entry. Undefined: the request needs none. */
export function attemptNameOf(request: IncomingMessage): string | undefined {
  const [id, ...more] = isChanging(request) ? valuesOf(request, "idempotency-key") : [];
  if (id === "" || more.length > 0) throw new Rejection(400);
  // The draft of the IETF has it in quotes, and most clients send it bare.
  return id === undefined ? undefined : hash("sha256", id.replace(/^"(.*)"$/, "$1"), "base64url");
}

/** Credentials are part of it, so that no client gets the response of another. */
export function fingerprintOf(request: IncomingMessage, body: Buffer): string {
  const head = [request.method, request.url, valuesOf(request, "authorization"), valuesOf(request, "cookie")];
  return createHash("sha256").update(JSON.stringify(head)).update(body).digest("base64url");
}

/** One request with an `Idempotency-Key`. Those with the same take turns. */
export class StoredResponse {
  constructor(
    private readonly key: ObjectKey,
    private readonly name: string,
    private readonly fingerprint: string,
  ) {}

  /** Returns the response for a repeat. Null: this is the first attempt, and the cluster knows of it now. */
  async begin(): Promise<WholeResponse | null> {
    const { key, name, fingerprint } = this;
    const earlier = key.entries.get<Attempt>(name);
    if (earlier !== undefined) return responseToRepeat(earlier, fingerprint);
    try {
      await key.update(
        (entries) => void entries.set(name, { fingerprint, outcome: "open" } satisfies Attempt, DAY),
      );
      return null;
    } catch (error) {
      if (!hasCode(error, ErrorCode.LIMIT_EXCEEDED)) throw error;
      return plain(507, "the key has no space for another stored response today, so the request has not run");
    }
  }

  /** The app has not got the request. */
  async cancel(): Promise<void> {
    await this.key.update((entries) => entries.delete(this.name));
  }

  /** Commits the response together with another change. */
  async finish(response: WholeResponse, change: (entries: Entries) => void): Promise<void> {
    const { key, name, fingerprint } = this;
    const commit = (attempt: Attempt) => key.update((entries) => change(entries.set(name, attempt, DAY)));
    if (response.body.length <= STORED_BODY_BYTES_MAX)
      try {
        const stored = { ...response, body: response.body.toString("base64") };
        return await commit({ fingerprint, outcome: "kept", response: stored });
      } catch (error) {
        if (!hasCode(error, ErrorCode.LIMIT_EXCEEDED)) throw error;
      }
    await commit({ fingerprint, outcome: "lost" });
  }
}

function responseToRepeat({ fingerprint, outcome, response }: Attempt, given: string): WholeResponse {
  if (fingerprint !== given) return plain(422, "another request has had this Idempotency-Key");
  if (response !== undefined) {
    const rawHeaders = [...response.rawHeaders, "holdfast-outcome", "replayed"];
    return { ...response, rawHeaders, body: Buffer.from(response.body, "base64") };
  }
  return outcome === "open"
    ? plain(409, "the first attempt has no outcome, and may have taken effect", "holdfast-outcome", "unknown")
    : plain(409, "the request has run, and its response was too large to store", "holdfast-outcome", "done");
}

export function plain(status: number, text: string, ...more: string[]): WholeResponse {
  const rawHeaders = ["content-type", "text/plain; charset=utf-8", ...more];
  return { status, rawHeaders, rawTrailers: [], body: Buffer.from(`${text}\n`) };
}

export function send(
  response: ServerResponse,
  { status, rawHeaders, rawTrailers, body }: WholeResponse,
): void {
  const isHttp2 = response.req.httpVersionMajor === 2;
  const headers = headersOf(rawHeaders);
  // An error of gRPC has only a head, which has to end the stream.
  if (isHttp2 && body.length + rawTrailers.length === 0) {
    const { stream } = response as unknown as Http2ServerResponse;
    if (!stream.destroyed) stream.respond({ ...headers, ":status": status }, { endStream: true });
    return void response.end();
  }
  response.statusCode = status;
  for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
  if (isHttp2) response.addTrailers(headersOf(rawTrailers));
  response.end(body);
}
