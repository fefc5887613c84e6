import http from "node:http";
import https from "node:https";
import { PASSWORD } from "./dav-world.js";

/** What a server said. */
export interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** More of a request than its method and URL. */
export interface Ask {
  readonly user?: string;
  readonly password?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** Sends one request exactly as it is given. Rejects when the connection ends without a response. */
export function ask(
  method: string,
  url: string,
  { user = "anna", password = PASSWORD, headers, body }: Ask = {},
): Promise<Response> {
  const [, host = "", port = "", path = ""] = /^https?:\/\/([^:/]+):(\d+)(.*)$/.exec(url) ?? [];
  const auth = user === "" ? {} : { auth: `${user}:${password}` };
  const length = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
  return new Promise((resolve, reject) => {
    const sent = (url.startsWith("https:") ? https : http).request(
      {
        host,
        port,
        path,
        method,
        headers: { ...length, ...headers },
        agent: false,
        rejectUnauthorized: false,
        ...auth,
      },
      (response) => {
        const pieces: Buffer[] = [];
        response.on("data", (piece: Buffer) => pieces.push(piece));
        response.on("error", reject);
        response.on("end", () =>
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers as Record<string, string>,
            body: Buffer.concat(pieces).toString("utf8"),
          }),
        );
      },
    );
    sent.on("error", reject);
    sent.end(body);
  });
}

export const LOCK_BODY =
  '<?xml version="1.0"?><D:lockinfo xmlns:D="DAV:"><D:lockscope><D:exclusive/></D:lockscope><D:locktype><D:write/></D:locktype><D:owner><D:href>anna</D:href></D:owner></D:lockinfo>';

/** The hrefs of the entries of a multistatus. */
export function hrefsIn({ body }: Response): string[] {
  return [...body.matchAll(/<D:response><D:href>([^<]*)</g)].map(([, href]) => href ?? "");
}

/** Locks and answers the token. */
export async function lock(url: string, more: Ask = {}): Promise<string> {
  const response = await ask("LOCK", url, { body: LOCK_BODY, ...more });
  const token = /<(.+)>/.exec(response.headers["lock-token"] ?? "")?.[1];
  if (token === undefined) throw new Error(`LOCK ${url}: ${response.status} ${response.body}`);
  return token;
}
