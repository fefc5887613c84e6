import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type DavNode, DavWorld } from "../webdav/dav-world.js";
import { type ProtocolClient, type Hold, OPERATIONS } from "./client.js";
import { clientsOf, type ProtocolClients } from "./clients.js";

/**
 * One has a file, and another wants something with it, each through any client and at a node of its own. What comes does not depend on
 * the clients.
 */
const TABLE = `
                      | read   | write  | lock   | delete | rename
reads it              | old    | done   | done   | done   | done
writes, others read   | old    | shares | shares | shares | shares
has it alone          | shares | shares | shares | shares | shares
locked its bytes      | locked | locked | locked | done   | done
deletes it on closing | leaves | leaves | leaves | leaves | leaves
caches its writes     | new    | done   | writer | done   | done
`;

/** What each protocol says then. */
const WORDS: Readonly<Record<string, readonly string[]>> = {
  old: ["old"],
  new: ["new"],
  done: ["done"],
  shares: ["SHARING_VIOLATION", "423"],
  locked: ["FILE_LOCK_CONFLICT", "LOCK_NOT_GRANTED", "423"],
  // Of bytes it is granted; a lock of WebDAV is on the whole file, and wants nobody else to write.
  writer: ["done", "423"],
  leaves: ["DELETE_PENDING", "423"],
};

describe("The same file through all doors", () => {
  let world: DavWorld;
  let first: ProtocolClients;
  let second: ProtocolClients;

  before(async () => {
    world = await DavWorld.start("n1", "n2");
    first = await clientsOf(world.nodes[0] as DavNode, world.runtime, 0);
    second = await clientsOf(world.nodes[1] as DavNode, world.runtime, 1);
  });
  after(async () => {
    await Promise.all([first, second].map((clients) => clients.close()));
    await world.destroy();
  });

  const rows = TABLE.trim()
    .split("\n")
    .slice(1)
    .map((line) => line.split("|").map((cell) => cell.trim()));
  for (const [how, ...cells] of rows)
    it(`one ${how}`, async () => {
      const came: string[] = [];
      for (const [holder, has] of Object.entries(first.clients) as [string, ProtocolClient][]) {
        if (!has.holds.includes(how as Hold)) continue;
        for (const [asker, wants] of Object.entries(second.clients) as [string, ProtocolClient][])
          for (const [i, operation] of OPERATIONS.entries()) {
            const file = `${holder}-${asker}-${operation}-${how?.replace(/\W/g, "")}`;
            writeFileSync(join(world.share, file), "old");
            const release = await has.hold(file, how as Hold);
            const response = await wants.want(file, operation);
            await release();
            const wanted = cells[i] ?? "";
            if (!WORDS[wanted]?.includes(response))
              came.push(`${holder} has it, ${asker} wants to ${operation}: ${response}, not ${wanted}`);
          }
      }
      assert.deepEqual(came, []);
    });
});
