import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { connect, constants } from "node:http2";
import type { NodeWord } from "./protocol.js";

/** A coordinator that does not answer is asked again, for longer than a lease lasts. */
const AGAIN_MS = 50;
const GIVE_UP_MS = 3_000;
const SYNC_WITHIN_MS = 10_000;

const REPORT = "/holdfast.v1.Coordinator/ReportEnd";
const HEALTH = "/grpc.health.v1.Health/Check";

/**
 * Asks each coordinator for its health. What is said to them later goes the same way, which costs a process many times more when it
 * goes there first: clients would wait for that.
 */
export async function rehearse(word: NodeWord): Promise<void> {
  for (const address of word.coordinators) await call(address, word, HEALTH, framed(Buffer.alloc(0)));
}

/** Says to all coordinators that the process has ended, until `enough` have heard it. Resolves with how many have. */
export async function reportEnd(word: NodeWord, enough = word.coordinators.length): Promise<number> {
  for (const share of word.writesBack) await makeDurable(share);
  const frame = endReport(word);
  const untilMs = Date.now() + GIVE_UP_MS;
  let heard = 0;
  const tell = async (address: string) => {
    while (Date.now() < untilMs && heard < enough) {
      if (await call(address, word, REPORT, frame)) return void (heard += 1);
      await new Promise((resume) => setTimeout(resume, AGAIN_MS));
    }
  };
  await Promise.all(word.coordinators.map(tell));
  return heard;
}

/** What the kernel of this host still holds back must not land on what the next owner writes. */
function makeDurable(share: string): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile("sync", ["-f", share], { timeout: SYNC_WITHIN_MS }, (error) =>
      error ? reject(error) : resolve(),
    );
  });
}

/**
 * One gRPC call by the runtime's own HTTP/2: the libraries that a node has for it take as much memory as all the rest of its watchdog.
 * Resolves with whether the coordinator has answered without an error.
 */
function call(address: string, word: NodeWord, path: string, frame: Buffer): Promise<boolean> {
  const { tls, pem } = word;
  const files = Object.entries(tls ?? {}).map(([name, file]) => [name, readFileSync(file)] as const);
  const session =
    tls === undefined
      ? connect(`http://${address}`)
      : connect(`https://${address}`, { ...pem, ...Object.fromEntries(files) });
  return new Promise<boolean>((resolve) => {
    const end = (taken: boolean): void => {
      session.destroy();
      resolve(taken);
    };
    session.setTimeout(GIVE_UP_MS, () => end(false));
    session.once("error", () => end(false));
    const request = session.request({
      [constants.HTTP2_HEADER_METHOD]: "POST",
      [constants.HTTP2_HEADER_PATH]: path,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: "application/grpc",
      te: "trailers",
    });
    let status: unknown;
    // A rejection comes with the headers, a response with the trailers.
    request.on("response", (headers) => (status ??= headers["grpc-status"]));
    request.on("trailers", (trailers) => (status ??= trailers["grpc-status"]));
    request.once("error", () => end(false));
    request.once("close", () => end(status === "0"));
    request.resume();
    request.end(frame);
  });
}

/** The message EndReport of coordinator.proto. */
function endReport(word: NodeWord): Buffer {
  return framed(Buffer.concat([field(1, Buffer.from(word.node)), field(2, Buffer.from(word.secret, "hex"))]));
}

/** A message in gRPC's frame. */
function framed(body: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  return Buffer.concat([head, body]);
}

/** Names and secrets have fewer than 128 bytes or a little more: a length of two bytes holds them all. */
function field(number: number, bytes: Buffer): Buffer {
  const { length } = bytes;
  const size = length < 128 ? [length] : [(length & 127) | 128, length >> 7];
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...size]), bytes]);
}
