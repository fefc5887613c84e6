import { lookup } from "node:dns/promises";

/** Those of a storage's `servers` that are among the cluster's `hosts`. Both are addresses or names. */
export async function colocated(servers: readonly string[], hosts: readonly string[]): Promise<string[]> {
  const ofHosts = new Set((await Promise.all(hosts.map(addressesOf))).flat());
  const found: string[] = [];
  for (const server of new Set(servers))
    if ((await addressesOf(server)).some((address) => ofHosts.has(address))) found.push(server);
  return found;
}

function addressesOf(host: string): Promise<string[]> {
  return lookup(host, { all: true }).then(
    (all) => all.map(({ address }) => address),
    () => [host],
  );
}
