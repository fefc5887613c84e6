import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { ADDRESSES, NODE_NAMES, PORTS } from "./addresses.js";
import type { Host } from "./host.js";
import type { Lab } from "./lab.js";
import type { Network } from "./network.js";
import type { LabNode } from "./node.js";

/** On the client host, so only the lab's own hosts reach it. */
const CONTROL_PORT = 7100;

const NODE_ACTIONS = new Map<string, (node: LabNode) => unknown>([
  ["kill", (node) => node.kill()],
  ["stop", (node) => node.stop()],
  ["start", (node) => (node.start(), node.untilReady())],
  ["die", (node) => node.die()],
  ["thaw", (node) => node.thaw()],
  ["reboot", (node) => node.reboot().then(() => node.untilReady())],
  ["remount", (node) => node.remount()],
  ["log", (node) => node.log()],
]);
const STORAGE_ACTIONS = new Map<string, (lab: Lab) => unknown>([
  ["hang", (lab) => lab.hangStorage()],
  ["resume", (lab) => lab.resumeStorage()],
]);
const USAGE = `usage: lab ${[...NODE_ACTIONS.keys()].join("|")} ${NODE_NAMES.join("|")}
       lab ${[...STORAGE_ACTIONS.keys()].join("|")}
       lab holdfast ARGUMENT...
       lab on HOST COMMAND...`;

async function act(lab: Lab, [action = "", name]: readonly string[]): Promise<unknown> {
  const [onNode, onStorage] = [NODE_ACTIONS.get(action), STORAGE_ACTIONS.get(action)];
  if (onStorage !== undefined) return onStorage(lab);
  if (onNode === undefined || name === undefined) throw new Error(USAGE);
  const node = lab.node(name);
  if (node.isDead && !["thaw", "reboot", "log"].includes(action))
    throw new Error(`host ${name} is dead; thaw or reboot it first`);
  try {
    return await onNode(node);
  } finally {
    publishHost(lab.network, name, node.host);
  }
}

/** Carries out the commands of the script that `writeControlScript` writes, one at a time. */
export async function serveControl(lab: Lab): Promise<void> {
  let turn = Promise.resolve();
  const server = createServer((request, response) => {
    const words = (request.url ?? "").split("/").filter(Boolean);
    turn = turn
      .then(() => act(lab, words))
      .then(
        (output) => void response.end(typeof output === "string" ? output : ""),
        (error: Error) => void response.writeHead(400).end(`${error.message}\n`),
      );
  });
  await once(server.listen(CONTROL_PORT, ADDRESSES.client), "listening");
}

/** Lets `lab on NAME` enter a host. */
export function publishHost(network: Network, name: string, host: Host): void {
  mkdirSync(join(network.directory, "pids"), { recursive: true });
  writeFileSync(join(network.directory, "pids", name), `${host.pid}\n`);
}

/** Writes the command `lab` for a second terminal; returns its path. */
export function writeControlScript({ directory, node, checkout }: Network): string {
  const endpoints = NODE_NAMES.map((name) => `${ADDRESSES[name]}:${PORTS.grpc}`);
  const script = `#!/bin/sh
on() {
  pid=$(cat "${directory}/pids/$1" 2>/dev/null) || { echo "no host $1; there are" $(ls ${directory}/pids) >&2; exit 2; }
  shift
  exec nsenter --target="$pid" --net --mount --uts --pid \\
    env --chdir="$PWD" no_proxy='*' HOLDFAST_ENDPOINTS=${endpoints.join(",")} "$@"
}
[ "$(id -u)" = 0 ] || { echo "the lab needs root: sudo $0 $*" >&2; exit 2; }
case $1 in
  on) [ $# -lt 3 ] || { shift; on "$@"; } ;;
  holdfast) shift; on client ${node} ${checkout}/bin/holdfast.js "$@" ;;
esac
(on client curl --silent --fail-with-body "http://${ADDRESSES.client}:${CONTROL_PORT}/$1/$2") || exit 1
`;
  const path = join(directory, "lab");
  writeFileSync(path, script, { mode: 0o755 });
  return path;
}
