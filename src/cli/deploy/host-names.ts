import { lookup } from "node:dns/promises";
import { isIPv4 } from "node:net";
import { isLoopback } from "../../wire/address.js";
import { usageError } from "../usage-error.js";
import { endpoint, isDnsName, type PlannedHost } from "./plan.js";

/** All addresses of a host name. */
export type Resolver = (name: string) => Promise<string[]>;

export const systemResolver: Resolver = async (name) =>
  (await lookup(name, { all: true })).map(({ address }) => address);

/**
 * From `NAME=ADDRESS`, `NAME=HOSTNAME` or `HOSTNAME`. A host name is resolved once, here: nodes and keepalived then work without DNS.
 * `flag` gave the word.
 */
export async function hostOf(
  word: string,
  raftId: number,
  flag: string,
  resolve = systemResolver,
): Promise<PlannedHost> {
  const [, name, place = word] = /^([^=]+)=(.+)$/.exec(word) ?? [];
  if (isDnsName(place)) {
    const address = await addressOf(place, flag, resolve);
    return { name: name ?? place.replace(/\..*/, ""), address, raftId, dnsName: place };
  }
  if (name === undefined)
    throw usageError(
      `${flag} ${JSON.stringify(word)} is not NAME=ADDRESS or a host name`,
      "write it like n1=10.77.0.1 or n1.example.org",
    );
  return { name, address: place, raftId };
}

const GIVE_ADDRESS = "give the IP address instead";

async function addressOf(name: string, flag: string, resolve: Resolver): Promise<string> {
  const all = await addressesOf(name, flag, resolve);
  if (all.length > 1)
    throw usageError(`${flag}: ${name} has several addresses (${all.join(", ")})`, GIVE_ADDRESS);
  return all[0];
}

/** The addresses at which other machines reach a name; those of IPv4 if it has any. */
export async function addressesOf(
  name: string,
  flag: string,
  resolve: Resolver,
): Promise<[string, ...string[]]> {
  const all = await resolve(name).catch((error: NodeJS.ErrnoException) => {
    throw usageError(
      `${flag}: ${name} cannot be resolved (${error.code})`,
      `correct the name, or ${GIVE_ADDRESS}`,
    );
  });
  // Debian's /etc/hosts gives a host's own name the address 127.0.1.1.
  const usable = [...new Set(all)].filter((each) => !isLoopback(endpoint(each, 1)) && !/^fe80:/i.test(each));
  const [address, ...others] = usable.some((each) => isIPv4(each))
    ? usable.filter((each) => isIPv4(each))
    : usable;
  if (address === undefined)
    throw usageError(
      `${flag}: ${name} is ${all.join(", ")} here, which other hosts cannot reach`,
      GIVE_ADDRESS,
    );
  return [address, ...others];
}
