import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { Listeners } from "../../src/rpc/listeners.js";

/** More than Node's default backlog. */
const CLIENTS = 600;

/** The connections that wait for accept(2): `rx_queue` of the listening socket. */
function queuedAt(port: number): number {
  const hex = port.toString(16).toUpperCase().padStart(4, "0");
  const listening = new RegExp(`0100007F:${hex} 0+:0+ 0A \\w+:(\\w+)`);
  return Number.parseInt(listening.exec(readFileSync("/proc/net/tcp", "utf8"))?.[1] ?? "0", 16);
}

describe("a listening port", () => {
  it("drops no SYN when many clients connect while the event loop is busy", async () => {
    const wanted = Math.min(CLIENTS, Number(readFileSync("/proc/sys/net/core/somaxconn", "utf8")));
    const listeners = new Listeners("test");
    const port = await listeners.listen("127.0.0.1:0", (socket) => socket.destroy());
    const sockets = Array.from({ length: wanted }, () => connect(port, "127.0.0.1").on("error", () => {}));
    try {
      await new Promise((resolve) => process.nextTick(resolve));
      // The loop must not turn, or it would accept them.
      const untilMs = performance.now() + 3_000;
      for (let queued = 0; queued < wanted; queued = queuedAt(port))
        assert.ok(performance.now() < untilMs, `${queued} of ${wanted} are connected`);
    } finally {
      listeners.close();
      for (const socket of sockets) socket.destroy();
    }
  });
});
