import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { LATE_INTERIM_AFTER_MS } from "../../../src/protocols/smb/compound.js";
import {
  type Command,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_ECHO,
  SMB2_FLAGS_RELATED_OPERATIONS,
} from "../../../src/protocols/smb/wire/header.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { quiet } from "../../filenode/world.js";
import { seedOr } from "../../soak.js";
import { broken } from "./broken.js";
import { type Response, type Asked, fixed, type SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const ROUNDS = 60;

/** Messages in the order in which a client has sent them; each has one request or several. */
type Conversation = readonly (readonly string[])[];

function conversations(): Map<string, Conversation> {
  const found = new Map<string, string[][]>();
  let messages: string[][] = [];
  for (const line of readFileSync("test/protocols/smb/recorded.txt", "utf8").split("\n")) {
    if (line.startsWith("# smb")) found.set(line.slice(2), (messages = []));
    else if (line !== "" && !line.startsWith("#")) messages.push(line.split(" "));
  }
  return found;
}

/** A request as it was recorded, for files that have other ids by now. */
function requestOf(text: string, files: readonly string[]): Asked {
  const [, related = "", command = "", charge = "", body = ""] =
    /^(\+?)(\d+)\/(\d+):(.*)$/.exec(text) ?? assert.fail(text);
  const named = body.replace(/\{(\d+)\}/g, (_, n: string) => files[Number(n)] ?? "0".repeat(32));
  return {
    command: Number(command) as Command,
    charge: Number(charge),
    flags: related === "" ? 0 : SMB2_FLAGS_RELATED_OPERATIONS,
    body: Buffer.from(named, "hex"),
  };
}

/** Says it all; `change` may spoil a message. Answers the statuses by command. */
async function say(
  world: SmbWorld,
  anna: SmbClient,
  conversation: Conversation,
  change: (place: number, asked: Asked[]) => Asked[],
): Promise<string[]> {
  const files: string[] = [];
  const statuses: string[] = [];
  for (const [place, texts] of conversation.entries()) {
    const asked = change(
      place,
      texts.map((text) => requestOf(text, files)),
    );
    const [interim, breaks] = [anna.interim.length, anna.notices.length];
    let responses: Response[] | null = null;
    void anna.ask(...asked).then((given) => {
      responses = given;
      for (const [i, { status, body }] of given.entries()) {
        statuses.push(`${asked[i]?.command} ${status.toString(16)}`);
        if (asked[i]?.command === SMB2_CREATE && status === 0) files.push(body.toString("hex", 64, 80));
      }
    });
    await quiet();
    if (responses === null && anna.interim.length === interim) {
      // A CLOSE that deletes waits for a lease break, which this client never acknowledges. It goes asynchronous late.
      const closeWaits = anna.notices.length > breaks && asked.some(({ command }) => command === SMB2_CLOSE);
      world.time.advance(closeWaits ? LATE_INTERIM_AFTER_MS : 25);
    }
    await quiet();
    assert.ok(
      responses !== null || anna.interim.length > interim,
      `no answer to message ${place}: ${texts.join(" ")}`,
    );
    if (anna.closed) break;
  }
  return statuses;
}

describe("SMB: what real clients have said", () => {
  it("is answered, also when it is said again", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    for (const [name, conversation] of conversations()) {
      const anna = await client(server);
      const statuses = await say(world, anna, conversation, (_, asked) => asked);
      assert.ok(!anna.closed, name);
      const created = statuses.filter((status) => status === `${SMB2_CREATE} 0`);
      assert.ok(created.length > 0, `${name}: ${statuses.join(", ")}`);
      anna.connection.end();
      await quiet();
    }
  });

  it("does no harm when a part of it was changed, cut or doubled on the way", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    const witness = await client(server, "ben", 2);
    const random = new Prng([seedOr(9), 10, 11, 12]);
    const all = [...conversations().values()];
    for (let round = 0; round < ROUNDS; round++) {
      const whole = all[round % all.length] ?? [];
      const from = random.below(Math.max(1, whole.length - 20));
      const some = [...whole.slice(0, 3), ...whole.slice(from, from + 20)];
      const anna = await client(server);
      await say(world, anna, some, (_, asked) => {
        if (random.below(3) > 0) return asked;
        const at = random.below(asked.length);
        return asked.map((one, i) => (i === at ? { ...one, body: broken(one.body, random) } : one));
      });
      anna.connection.end();
      await quiet();
      assert.equal(anna.connection.load, 0, `round ${round}: something still runs`);
    }
    assert.deepEqual(world.log.lines.filter(({ level }) => level === "error").slice(0, 3), []);
    await witness.must(SMB2_ECHO, fixed(4));
    assert.equal((await witness.create("still there")).status, 0);
  });
});
