import { chmodSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { rehearse, reportEnd } from "./report.js";
import { watchdogSocket, endedFile, type NodeWord } from "./protocol.js";

/** A word is a few addresses; what is longer is none. */
const WORD_BYTES_MAX = 64 * 1024;

/**
 * Waits beside a node for the end of its process, and tells the coordinators: they need not wait for the node's lease then. A watchdog that is not there, or
 * hangs, costs no more than that time. `reports` holds the reports in flight.
 */
export async function startWatchdog(
  directory: string,
  say: (line: string) => void,
  reports = new Set<Promise<void>>(),
): Promise<Server> {
  const path = watchdogSocket(directory);
  if (process.platform !== "win32") rmSync(path, { force: true });
  const server = createServer((socket) => {
    const here = (word: NodeWord): void => {
      say(`${word.node} is here`);
      // The way may be shut for now; at the end it is tried again and again.
      rehearse(word).catch(() => undefined);
    };
    follow(socket, here, (word) => {
      try {
        writeFileSync(endedFile(directory), "1\n");
      } catch (error) {
        // A full or read-only disk may be why the node has ended. The report needs no disk.
        say(`keepalived could not be notified of the node's exit: ${String(error)}`);
      }
      // It has given its sessions away in order: there is no end to report.
      if (word === null) return;
      const report = reportEnd(word).then(
        (told) => say(`${word.node} ended: ${told} of ${word.coordinators.length} coordinators know`),
        (error: unknown) => say(`${word.node} ended, and its end was not reported: ${String(error)}`),
      );
      reports.add(report);
      void report.then(() => reports.delete(report));
    });
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(path, resolve);
  });
  server.on("error", (error) => say(`a connection could not be accepted: ${String(error)}`));
  try {
    // Another program that connects as the node could have its end reported while it lives.
    if (process.platform !== "win32") chmodSync(path, 0o600);
  } catch (error) {
    server.close();
    throw error;
  }
  return server;
}

/** Keeps the last thing that the node has said, and hands it on when the node is gone. */
function follow(
  socket: Socket,
  here: (word: NodeWord) => void,
  ended: (word: NodeWord | null) => void,
): void {
  let text = "";
  let word: NodeWord | null | undefined;
  // Not a node of ours. That the connection ends now says nothing of its process.
  const hangUp = (): void => {
    word = undefined;
    socket.destroy();
  };
  socket.setEncoding("utf8");
  socket.on("data", (part: string) => {
    text += part;
    const end = text.lastIndexOf("\n");
    if (end < 0) {
      if (text.length > WORD_BYTES_MAX) hangUp();
      return;
    }
    const line = text.slice(text.lastIndexOf("\n", end - 1) + 1, end);
    text = text.slice(end + 1);
    try {
      const before = word;
      word = JSON.parse(line) as NodeWord | null;
      if (before === undefined && word !== null) here(word);
    } catch {
      hangUp();
    }
  });
  socket.on("error", () => socket.destroy());
  socket.once("close", () => {
    if (word !== undefined) ended(word);
  });
}
