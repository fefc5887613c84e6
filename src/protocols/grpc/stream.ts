import type { ServerDuplexStream } from "@grpc/grpc-js";
import { realScheduler } from "../../runtime/scheduler.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { doneWith } from "../../wire/piece.js";
import type { FileNode, PeerInfo } from "../../filenode/api.js";
import { Turns } from "../turns.js";

/** Calls of one stream that may be in progress before no more is read from it, and what they may carry both ways. */
const IN_FLIGHT_MAX = 256;
const BYTES_IN_FLIGHT_MAX = 32 * 1024 * 1024;

/** One FileService.Session stream as a channel of the file node. */
export function serveStream(
  node: FileNode,
  peer: PeerInfo,
  stream: ServerDuplexStream<v1.FileRequest, v1.FileResponse>,
): void {
  let inFlight = 0;
  let bytesInFlight = 0;
  let ended = false;
  let open = true;
  let paused = false;

  const regulate = () => {
    const full = turns.isWaiting || inFlight >= IN_FLIGHT_MAX || bytesInFlight >= BYTES_IN_FLIGHT_MAX;
    if (full === paused) return;
    paused = full;
    if (full) stream.pause();
    else stream.resume();
  };
  const send = (response: v1.IFileResponse, sent?: () => void) => {
    if (open) stream.write(response as v1.FileResponse, sent);
  };
  const channel = node.connect(peer, send);
  const close = () => {
    if (!open) return;
    open = false;
    channel.close();
  };

  const turns = new Turns<v1.FileRequest>(realScheduler, regulate, (request) => {
    const bytes = dataOf(request);
    bytesInFlight += bytes;
    void channel.call(request).then((response) => {
      inFlight -= 1;
      // After an error, a deadline for one, the write may still be running.
      if (response.write) releaseData(request);
      send(response, () => {
        bytesInFlight -= bytes;
        regulate();
      });
      regulate();
      if (ended && inFlight === 0) finish();
    });
    return 1;
  });
  stream.on("data", (request: v1.FileRequest) => {
    inFlight += 1;
    turns.take(request);
    regulate();
  });
  const finish = () => {
    if (open) stream.end();
    close();
  };
  stream.on("end", () => {
    ended = true;
    if (inFlight === 0) finish();
  });
  stream.on("cancelled", close);
  stream.on("error", close);
  stream.on("close", close);
}

/** The data of a write that has succeeded is in the file. An append may keep its data for another attempt. */
function releaseData({ write, stage }: v1.IFileRequest): void {
  const data = stage?.data ?? write?.data;
  if (data && !write?.append) doneWith(data);
}

/** Bytes of files that a call brings or asks for. */
function dataOf({ read, write, stage, fetch }: v1.IFileRequest): number {
  if (stage?.files?.length || fetch?.names?.length) return limits.pieceBytesMax;
  return Math.min(read?.length ?? 0, limits.pieceBytesMax) + (write?.data ?? stage?.data ?? "").length;
}
