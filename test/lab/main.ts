/** `make lab STORAGE=local|ceph|gluster|nfs`: a cluster with a virtual IP to try by hand, until Ctrl-C. */
import { fileURLToPath } from "node:url";
import { ADDRESSES, CLUSTER_NAME, NODE_NAMES, PORTS, VIRTUAL_IP } from "./addresses.js";
import { publishHost, serveControl, writeControlScript } from "./control.js";
import { fenced } from "./fences.js";
import { guestPrograms } from "./guest/guest.js";
import { runInside, startGuestSite } from "./guest/inside.js";
import { Lab, PASSWORD, USERS } from "./lab.js";
import {
  missingPrograms,
  STORAGE_KINDS,
  STORAGE_PROGRAMS,
  type StorageKind,
  VIRTUAL_IP_PROGRAMS,
} from "./needs.js";
import { closeAllNetworks } from "./network.js";
import { IN_GUEST } from "./processes.js";

function instructions(storage: StorageKind, script: string): string {
  const [user] = USERS;
  const hangs = storage === "ceph" || storage === "gluster";
  const commands = [
    ["$lab holdfast status", "the CLI"],
    [`$lab on client smbclient //${CLUSTER_NAME}/demo -U '${user}%${PASSWORD}' -c ls`, "SMB"],
    [
      `$lab on client curl -fsS -u '${user}:${PASSWORD}' -T /etc/hosts http://${CLUSTER_NAME}:${PORTS.dav}/demo/`,
      "WebDAV",
    ],
    ["$lab kill n1", "kill -9 of a node"],
    ["$lab start n1", "starts it again"],
    ["$lab die n2", "a host dies: its processes stop, its cable is pulled"],
    ["$lab thaw n2", "it goes on where it was"],
    ...(hangs ? [["$lab remount n2", "mounts again, as the fence has evicted it"]] : []),
    ...(hangs ? [["$lab hang", "the storage servers stop"]] : []),
    ...(hangs ? [["$lab resume", "they go on"]] : []),
    ["$lab holdfast failovers", "what clients waited"],
  ];
  const hosts = NODE_NAMES.map((name) => `${name} ${ADDRESSES[name]}`).join(", ");
  return `The lab is up on ${storage} storage: ${hosts}, virtual IP ${VIRTUAL_IP} (${CLUSTER_NAME}).
Only the lab's hosts reach these addresses. In a second terminal, as root:

  lab=${script}
${commands.map(([command = "", what]) => `  ${command.padEnd(24)} # ${what}`).join("\n")}

More in docs/internals/lab.md. Ctrl-C ends the lab and deletes its files.`;
}

async function startHere(storage: StorageKind): Promise<void> {
  const options = storage === "ceph" || storage === "gluster" ? fenced(storage) : { storage };
  const lab = await Lab.start({ ...options, virtualIp: true });
  for (const name of Object.keys(ADDRESSES)) publishHost(lab.network, name, lab.network.host(name));
  if (IN_GUEST) await lab.network.plugIntoGuest();
  await serveControl(lab);
  console.log(instructions(storage, process.env["LAB_SCRIPT"] ?? writeControlScript(lab.network)));
}

/** Runs this program once more, in a guest. The host beside the guest stands in for its client host. */
async function startInGuest(storage: StorageKind): Promise<void> {
  const site = await startGuestSite("uml");
  publishHost(site.network, "client", site.terminal);
  const env = { STORAGE: storage, LAB_SCRIPT: writeControlScript(site.network) };
  throw new Error(
    `the lab in the guest ended with ${await runInside(site, fileURLToPath(import.meta.url), [], env)}`,
  );
}

let isEnding = false;
async function end(code: number, message?: string): Promise<void> {
  if (isEnding) return;
  isEnding = true;
  if (message !== undefined) console.error(message);
  await closeAllNetworks();
  process.exit(code);
}

async function main(): Promise<void> {
  const wanted = process.env["STORAGE"] || "local";
  const storage = STORAGE_KINDS.find((kind) => kind === wanted);
  if (storage === undefined) return end(2, `STORAGE=${wanted}: choose one of ${STORAGE_KINDS.join(", ")}`);
  const needsGuest = storage === "nfs" && !IN_GUEST;
  const guest = needsGuest ? guestPrograms("uml") : {};
  const why = missingPrograms({ ...STORAGE_PROGRAMS[storage], ...VIRTUAL_IP_PROGRAMS, ...guest });
  if (why !== null) return end(2, why);
  if (!IN_GUEST) console.log(`Starting three hosts on ${storage} storage...`);
  return needsGuest ? startInGuest(storage) : startHere(storage);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => void end(0));
await main().catch((error: Error) => end(1, error.message));
