/**
 * Runs as the service user in the network namespace of ceph-host.root.slow.test.ts, where it is both ends of every connection.
 * It checks the layout, asks the unit with each argument, and prints the results and which connections were closed.
 */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { cephFence } from "../../src/fence/ceph.js";
import { closeMonitorConnections } from "../../src/fence/monitor-connections.js";
import { runProgram } from "../../src/fence/program.js";

const connections = new Map<string, Socket>();
const ignore = () => undefined;
for (const port of [3300, 6789, 6800]) {
  await once(
    createServer((socket) => socket.on("error", ignore).pipe(socket)).listen(port, "0.0.0.0"),
    "listening",
  );
  for (const host of ["192.0.2.2", "192.0.2.3", "192.0.2.20"]) {
    const socket = connect(port, host).on("error", ignore);
    await once(socket, "connect");
    connections.set(`${host}:${port}`, socket);
  }
}

const files = { conf: "/etc/holdfast/fence/ceph.conf", keyring: "/etc/holdfast/fence.keyring" };
const fence = cephFence({ user: "holdfast-fence", markDown: true, ...files }, runProgram, 60_000);
const warnings = (await fence.layout("f1/41/1/192.0.2.1:0/99", []))?.warnings;

const responses: (number | string)[] = [];
for (const request of process.argv.slice(2))
  responses.push(await closeMonitorConnections(request).catch(String));

const closed: string[] = [];
for (const [name, socket] of connections)
  if (socket.destroyed || !(await once(socket.end("echo"), "data").catch(ignore))) closed.push(name);
process.stdout.write(JSON.stringify({ warnings, responses, closed }), () => process.exit());
