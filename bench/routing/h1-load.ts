/** Load by `h2load` over HTTP/1.1, and nginx as the proxy to compare with. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";

const CONNECTIONS = 32;

export async function rateAt(
  port: number,
  seconds: number,
  more: readonly string[],
  path = "/key",
): Promise<number> {
  const args = [
    "--h1",
    "-c",
    String(CONNECTIONS),
    "-D",
    String(seconds),
    ...more,
    `http://127.0.0.1:${port}${path}`,
  ];
  const { stdout } = await promisify(execFile)("h2load", args);
  assert.match(stdout, /status codes: [1-9]\d* 2xx, 0 3xx, 0 4xx, 0 5xx/);
  return Number(/finished in .*?, ([\d.]+) req\/s/.exec(stdout)?.[1]);
}

export const proxy = (port: number, scheme: string, to: number) =>
  `upstream ${scheme} { server 127.0.0.1:${to}; keepalive ${CONNECTIONS}; keepalive_requests 100000000; }
   server {
     listen 127.0.0.1:${port};
     location / { proxy_pass ${scheme}://${scheme}; proxy_http_version 1.1; proxy_set_header Connection ""; }
   }`;
