import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { mock } from "node:test";
import { Connections } from "../../src/rpc/server/connections.js";

/** What a client of HTTP/2 begins with: its greeting, and settings that change nothing. */
const GREETING = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
/** Longer than a connection is left unprobed. */
const LONG_MS = 60_000;

describe("connections for gRPC", () => {
  it("are not probed any more while the other end has yet to hang up", async () => {
    mock.timers.enable({ apis: ["setTimeout"] });
    const bounds = { streamsPerConnectionMax: 10, connectionSilenceMsMax: LONG_MS };
    const connections = new Connections(
      undefined,
      bounds,
      () => assert.fail("nobody calls"),
      () => assert.fail("nobody greets"),
    );
    const listener = createServer({ allowHalfOpen: true }, (socket) => connections.add(socket)).listen(
      0,
      "127.0.0.1",
    );
    try {
      await once(listener, "listening");
      const { port } = listener.address() as AddressInfo;
      const client = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
      client.write(GREETING);
      await once(client, "data");
      const closed = connections.close();
      client.resume();
      await once(client, "end");
      mock.timers.tick(LONG_MS);
      client.end();
      await closed;
    } finally {
      mock.timers.reset();
      listener.close();
    }
  });
});
