import { missing, MovingAddress } from "../../test/protocols/moving-address/hosts.js";
import { round } from "../../test/protocols/moving-address/round.js";

/**
 * How long clients of SMB wait when the node with the address that moves is killed: from their last response to the next one, on the same
 * handle. Null where it cannot run, which it says.
 */
export async function addressMoves(count: number): Promise<number[] | null> {
  const why = missing();
  if (why !== null) {
    console.log(`SMB clients at an address that moves are not measured: ${why}`);
    return null;
  }
  const hosts = await MovingAddress.start();
  const pauses: number[] = [];
  try {
    while (pauses.length < count) pauses.push(await round(hosts, "kill -9", `kill-${pauses.length}`));
  } finally {
    await hosts.close();
  }
  return pauses;
}
