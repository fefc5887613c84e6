import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import { buffer } from "node:stream/consumers";
import { PASSWORD } from "../../lab/lab.js";
import { COUNTER_BYTES, countText, type Files, type JobClient } from "./job.js";
import { KEEPALIVE_MS, persistently, type Route } from "./route.js";

interface Response {
  readonly status: number;
  readonly body: Buffer;
  /** An earlier attempt got no response, and may have been carried out. */
  readonly isRepeat: boolean;
}

const lockInfo = (owner: string) =>
  `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype><owner>${owner}</owner></lockinfo>`;
const LOCK_DISCOVERY = `<propfind xmlns="DAV:"><prop><lockdiscovery/></prop></propfind>`;

/** A WebDAV client. It repeats a request at the next node after a broken connection or a 503. */
export function webdavClient(route: Route, files: Files, ca?: string): JobClient {
  const ask = (
    method: string,
    path: string,
    headers: Record<string, string> = {},
    body: Buffer | string | null = null,
  ) =>
    persistently<Response>(`${method} ${path}`, async (isRepeat) => {
      const abort = new AbortController();
      const send = async () => {
        const options = { method, headers, auth: `anna:${PASSWORD}`, ca, signal: abort.signal };
        const response = await new Promise<http.IncomingMessage>((resolve, reject) =>
          (ca === undefined ? http : https)
            .request(`${route.node.dav}/demo/${path}`, options, resolve)
            .on("socket", (socket) => socket.setKeepAlive(true, KEEPALIVE_MS))
            .on("error", reject)
            .end(body),
        );
        return { status: response.statusCode ?? 0, body: await buffer(response), isRepeat };
      };
      const response = await route.watching(send(), () => abort.abort()).catch(() => null);
      if (response !== null && response.status !== 503) return response;
      route.next();
      return null;
    });
  const expect = ({ status, body }: Response, what: string, ...wanted: number[]) =>
    assert.ok(wanted.includes(status), `${what}: ${status} ${String(body)}`);
  const put = async (path: string, content: Buffer, headers: Record<string, string> = {}) =>
    expect(await ask("PUT", path, headers, content), `PUT ${path}`, 201, 204);
  const tokenIn = ({ body }: Response) =>
    String(body).includes(files.own)
      ? (/locktoken>\s*<[^>]*href>([^<]+)</.exec(String(body))?.[1] ?? null)
      : null;
  const counter = files.counters.file;
  let own = Buffer.alloc(0);
  return {
    counters: ["file"],
    write(offset, data) {
      own = Buffer.concat([own.subarray(0, offset), data]);
      return put(files.own, own);
    },
    async save(content) {
      await put(files.temporary, content);
      const moved = await ask("MOVE", files.temporary, { destination: `/demo/${files.document}` });
      expect(moved, "MOVE", 201, 204, ...(moved.isRepeat ? [404] : []));
    },
    async lock() {
      let mayHoldIt = false;
      const token = await persistently("LOCK", async () => {
        const locked = await ask("LOCK", counter, { timeout: "Second-300", depth: "0" }, lockInfo(files.own));
        expect(locked, "LOCK", 200, 423);
        mayHoldIt ||= locked.isRepeat;
        if (locked.status === 200) return tokenIn(locked);
        return mayHoldIt ? tokenIn(await ask("PROPFIND", counter, { depth: "0" }, LOCK_DISCOVERY)) : null;
      });
      let content: Buffer = Buffer.alloc(0);
      return {
        async count() {
          const got = await ask("GET", counter);
          expect(got, "GET", 200);
          content = got.body;
          return Number(content.subarray(0, COUNTER_BYTES).toString());
        },
        advance: (count, line) =>
          put(
            counter,
            Buffer.concat([countText(count), content.subarray(COUNTER_BYTES), Buffer.from(line)]),
            {
              if: `(<${token}>)`,
            },
          ),
        async unlock() {
          const unlocked = await ask("UNLOCK", counter, { "lock-token": `<${token}>` });
          expect(unlocked, "UNLOCK", 204, ...(unlocked.isRepeat ? [409] : []));
        },
      };
    },
    close: async () => {},
  };
}
