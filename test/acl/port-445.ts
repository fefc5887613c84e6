import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import type { Ended } from "../integration/cluster.js";
import { runProgram } from "./acl-node.js";

const RELAY = `
const net = require("node:net"), { execFileSync, spawn } = require("node:child_process");
const [path, program, ...args] = process.argv.slice(1);
execFileSync("ip", ["link", "set", "lo", "up"]);
net.createServer((client) => client.on("error", () => {}).pipe(net.connect(path)).on("error", () => {}).pipe(client))
  .listen(445, "127.0.0.1", () => spawn(program, args, { stdio: "inherit" }).on("exit", (code) => process.exit(code ?? 1)));
`;

/** smbcacls knows only port 445. It runs in a network namespace of its own, where that port leads to `port` here. Needs root. */
export async function runAtPort445(
  port: number,
  directory: string,
  command: readonly string[],
): Promise<Ended> {
  const path = join(directory, "relay");
  const relay = createServer((client) => {
    const server = connect(port, "127.0.0.1");
    for (const socket of [client, server])
      socket.on("error", () => {}).on("close", () => [client, server].forEach((each) => each.destroy()));
    client.pipe(server).pipe(client);
  }).listen(path);
  await once(relay, "listening");
  try {
    return await runProgram(["unshare", "--net", process.execPath, "-e", RELAY, path, ...command]);
  } finally {
    await new Promise((closed) => relay.close(closed));
  }
}
