import { existsSync } from "node:fs";
import { packagePath } from "../../runtime/package-path.js";
import type { NodeConfig } from "../../node/config.js";
import { readYamlFile } from "../../node/yaml-file.js";
import { isWithin } from "../../runtime/is-within.js";
import { parseAddress } from "../../wire/address.js";
import { ETC } from "./bundle.js";
import { NFT } from "./nfs-rule.js";
import { type Site, virtualAddresses } from "./plan.js";
import { attempt, interfaceFor, ownAddresses, STORAGE_LIMIT, unfit } from "./this-host.js";

/** Where this package is installed. */
export const PROGRAM = packagePath(".");

/** ProtectHome and PrivateTmp hide these from the units. */
const HIDDEN = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/** Throws the first reason why a bundle cannot be installed here. Changes nothing. */
export function checkBeforeInstall(config: NodeConfig, site: Site): void {
  checkAddress(config);
  if (process.getuid?.() !== 0) throw unfit("install needs root", "run it with sudo");
  if (!existsSync("/run/systemd/system"))
    throw unfit(
      "this host does not run systemd",
      "start the node in another way: holdfast node --config BUNDLE/node.yaml",
    );
  checkInstalledNode(config);
  for (const [what, path] of Object.entries({
    Holdfast: PROGRAM,
    "Node.js": process.execPath,
    ...(site.storage !== "none" && { "the storage": site.mount }),
  })) {
    const real = attempt(["realpath", "--canonicalize-missing", path], STORAGE_LIMIT).stdout.trim() || path;
    const hidden = HIDDEN.find((directory) => isWithin(directory, real));
    if (hidden !== undefined)
      throw unfit(
        `${what} is in ${hidden}, which the service cannot see (${path})`,
        "put it below /usr/local, /opt or /srv",
      );
  }
  checkVirtualIp(config, site);
  if (config.fence.ceph?.markDown && !attempt(["ss", "--version"]).ok)
    throw unfit("fence.ceph.markDown needs the program ss", "apt install iproute2");
  if (config.nfs !== undefined && !existsSync(NFT)) throw unfit(`NFS needs ${NFT}`, "apt install nftables");
}

function checkAddress({ name, member, cluster }: NodeConfig): void {
  const addressOf = ({ grpc }: { readonly grpc: string }) => parseAddress(grpc)?.host ?? "";
  if (interfaceFor(addressOf(member)) !== undefined) return;
  const meant = cluster.members.find((each) => interfaceFor(addressOf(each)) !== undefined);
  if (meant !== undefined)
    throw unfit(
      `this bundle is for ${name} (${addressOf(member)}), and this host is ${meant.name}`,
      `install the bundle ${meant.name} here`,
    );
  const own = ownAddresses().flatMap(({ internal, address }) => (internal ? [] : [address]));
  throw unfit(
    `${addressOf(member)}, the address of ${name}, is not this host's (${own.join(", ") || "it has only loopback"})`,
    "install the bundle on its host, or correct cluster.yaml and run holdfast init --refresh",
  );
}

/** A data directory belongs to one member, so no flag lets another take its place. */
function checkInstalledNode({ name, cluster, member, data }: NodeConfig): void {
  const file = `${ETC}/node.yaml`;
  if (!existsSync(file) || !existsSync(`${data}/db`)) return;
  const present = readYamlFile(file, "correct or remove it") as Partial<NodeConfig>;
  const raftId = present.cluster?.members?.find((each) => each.name === present.name)?.raftId;
  if (present.name === name && present.cluster?.id === cluster.id && raftId === member.raftId) return;
  throw unfit(
    `this host has the data of ${present.name} (Raft id ${raftId}) of cluster ${present.cluster?.id}, and the bundle is for ${name} (${member.raftId}) of ${cluster.id}`,
    `if that node is gone for good: holdfast uninstall, move ${data} away, and install again`,
  );
}

function checkVirtualIp({ name, clientAddress }: NodeConfig, site: Site): void {
  if (site.virtualIp === undefined) return;
  const address = virtualAddresses(site).find((each) => interfaceFor(each, true) === undefined);
  if (address !== undefined)
    throw unfit(
      `the virtual IP ${address} is in no network of this host`,
      "correct cluster.yaml and run holdfast init --refresh",
    );
  if (clientAddress !== undefined && interfaceFor(clientAddress) === undefined)
    throw unfit(
      `${clientAddress}, the client address of ${name}, is not this host's`,
      "correct cluster.yaml and run holdfast init --refresh",
    );
  if (!attempt(["keepalived", "--version"]).ok || !existsSync("/usr/bin/curl"))
    throw unfit("the virtual IP needs keepalived and curl", "apt install keepalived curl");
}
