import assert from "node:assert/strict";
import { COMPOUND_MAX, SMB2_ECHO, SMB2_READ, splitCompound } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_OBJECT_NAME_INVALID,
  STATUS_OBJECT_PATH_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import { limits } from "../../../src/wire/limits.js";
import { type Asked, fixed } from "./client.js";
import { must, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const ECHO: Asked = { command: SMB2_ECHO, body: fixed(4), credits: 1_000 };

describe("SMB: large messages", () => {
  const ready = async () => {
    const anna = await client(await new SmbWorld().server());
    await anna.ask(ECHO);
    return anna;
  };

  it("a compound beyond the limit ends the connection", async () => {
    const anna = await ready();
    const statuses = async (count: number) =>
      new Set((await anna.ask(...Array<Asked>(count).fill(ECHO))).map(({ status }) => status));
    assert.deepEqual(
      [await statuses(COMPOUND_MAX), await statuses(COMPOUND_MAX + 1)],
      [new Set([0]), new Set([-1])],
    );
  });

  it("the responses to a compound of large reads go out one by one, and those around a single read together", async () => {
    const anna = await ready();
    const { file } = await anna.create("f");
    await must(anna, writeRequest(file, "x", limits.pieceBytesMax));
    const read = {
      command: SMB2_READ,
      body: fixed(49, { u32_4: limits.pieceBytesMax, b_16: file }),
      charge: 16,
    };
    const responsesPerMessage = async (...asked: Asked[]) => {
      anna.messages.length = 0;
      for (const { status } of await anna.ask(...asked)) assert.equal(status, 0);
      return anna.messages.map((message) => splitCompound(message).length);
    };
    assert.deepEqual(await responsesPerMessage(ECHO, read, ECHO), [3]);
    assert.deepEqual(await responsesPerMessage(ECHO, read, read, read, ECHO, ECHO), [1, 1, 1, 1, 1, 1]);
  });

  it("a path beyond the deepest is refused", async () => {
    const anna = await ready();
    for (const name of ["d", "\uf022"]) {
      const status = async (depth: number) => (await anna.create(Array(depth).fill(name).join("\\"))).status;
      assert.equal(await status(limits.pathDepthMax), STATUS_OBJECT_PATH_NOT_FOUND);
      assert.equal(await status(limits.pathDepthMax + 1), STATUS_OBJECT_NAME_INVALID);
    }
  });
});
