import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { MalformedMessage } from "../../../src/protocols/smb/wire/errors.js";
import { Framer } from "../../../src/protocols/smb/wire/frames.js";
import {
  type Command,
  SMB2_CHANGE_NOTIFY,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_ECHO,
  SMB2_FLUSH,
  SMB2_IOCTL,
  SMB2_LOCK,
  SMB2_NEGOTIATE,
  SMB2_OPLOCK_BREAK,
  SMB2_QUERY_DIRECTORY,
  SMB2_QUERY_INFO,
  SMB2_READ,
  SMB2_SESSION_SETUP,
  SMB2_SET_INFO,
  SMB2_TREE_CONNECT,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { seedOr } from "../../soak.js";
import { broken } from "./broken.js";
import { type Response, createBody, fixed, SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const ROUNDS = 400;
const SAME = Buffer.alloc(16, 0xff);

/** One well-formed request of each kind, for a file and a directory that are open. */
function requests(file: Buffer, directory: Buffer): readonly (readonly [Command, Buffer])[] {
  const named = (head: Buffer, text: string) => Buffer.concat([head, utf16(text)]);
  const info = (type: number, kind: number) => fixed(41, { u8_2: type, u8_3: kind, u32_4: 4096, b_24: file });
  const set = (kind: number, data: Buffer) =>
    Buffer.concat([fixed(33, { u8_2: 1, u8_3: kind, u32_4: data.length, u16_8: 96, b_16: file }), data]);
  const rename = Buffer.concat([Buffer.alloc(16), Buffer.from([8, 0, 0, 0]), utf16("next")]);
  const control = (code: number, input: Buffer) =>
    Buffer.concat([
      fixed(57, { u32_4: code, b_8: file, u32_24: 120, u32_28: input.length, u32_44: 4096, u32_48: 1 }),
      input,
    ]);
  const lease = Buffer.concat([
    Buffer.from("0000000010000400000018002000000052714c7300000000", "hex"),
    Buffer.alloc(16, 3),
    Buffer.from("07000000000000000000000000000000", "hex"),
  ]);
  return [
    [SMB2_NEGOTIATE, Buffer.concat([fixed(36, { u16_2: 1, u32_8: 0x7f }), Buffer.from([0, 3, 0, 0])])],
    [
      SMB2_SESSION_SETUP,
      Buffer.concat([fixed(25, { u16_12: 88, u16_14: 40 }), Buffer.from("NTLMSSP\0"), Buffer.alloc(32, 1)]),
    ],
    [SMB2_TREE_CONNECT, named(fixed(9, { u16_4: 72, u16_6: 16 }), "\\\\n\\demo")],
    [SMB2_CREATE, createBody("other")],
    [SMB2_CREATE, createBody("leased", { oplock: 0xff, contexts: lease })],
    [SMB2_FLUSH, fixed(24, { b_8: file })],
    [SMB2_READ, fixed(49, { u32_4: 100, b_16: file })],
    [SMB2_WRITE, Buffer.concat([fixed(49, { u16_2: 112, u32_4: 8, b_16: file }), Buffer.alloc(8)])],
    [SMB2_LOCK, fixed(48, { u16_2: 1, b_8: file, u64_24: 5, u64_32: 9, u32_40: 0x12 })],
    [SMB2_IOCTL, control(0x000900c0, Buffer.alloc(0))],
    [SMB2_IOCTL, control(0x00140204, Buffer.alloc(26))],
    [SMB2_ECHO, fixed(4)],
    [
      SMB2_QUERY_DIRECTORY,
      named(fixed(33, { u8_2: 37, b_8: directory, u16_24: 96, u16_26: 2, u32_28: 4096 }), "*"),
    ],
    [SMB2_CHANGE_NOTIFY, fixed(32, { u32_4: 4096, b_8: directory, u32_24: 1 })],
    [SMB2_QUERY_INFO, info(1, 18)],
    [SMB2_QUERY_INFO, info(2, 5)],
    [SMB2_QUERY_INFO, info(3, 0)],
    [SMB2_SET_INFO, set(10, rename)],
    [SMB2_SET_INFO, set(4, Buffer.alloc(40))],
    [SMB2_OPLOCK_BREAK, fixed(36, { b_8: Buffer.alloc(16, 3), u32_24: 1 })],
    [SMB2_CLOSE, fixed(24, { b_8: SAME })],
  ];
}

describe("SMB: bad input ends in an answer or with the connection", () => {
  it("requests that were changed, cut or doubled", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    const random = new Prng([seedOr(5), 6, 7, 8]);
    const witness = await client(server, "ben", 2);
    let ready: Prepared | null = null;
    for (let round = 0; round < ROUNDS; round++) {
      ready ??= await prepared(server);
      const { anna, file, folder } = ready;
      const all = requests(file, folder);
      const [command, body] = all[random.below(all.length)] ?? [SMB2_ECHO, fixed(4)];
      const bad = broken(body, random);
      let response: Response | null = null;
      const interim = anna.interim.length;
      void anna.one(command, bad).then((given) => (response = given));
      await quiet();
      if (response === null && anna.interim.length === interim) world.time.advance(25);
      await quiet();
      const heard = response !== null || anna.interim.length > interim;
      assert.ok(heard, `no answer in round ${round}: command ${command}, ${bad.toString("hex")}`);
      // A request may have ended the session. Further ones would reach no handler, and the server has no key for their responses.
      if (anna.closed || anna.connection.sessions.size === 0 || round % 100 === 99) ready = null;
    }
    const errors = world.log.lines.filter(({ level }) => level === "error");
    assert.deepEqual(errors.slice(0, 3), []);
    await witness.must(SMB2_ECHO, fixed(4));
    assert.equal((await witness.create("still there")).status, 0);
  });

  it("messages that are no messages end the connection", async () => {
    const server = await new SmbWorld().server();
    const random = new Prng([seedOr(1), 2, 3, 4]);
    for (let round = 0; round < 200; round++) {
      const anna = new SmbClient(server);
      const bytes = Buffer.from(random.bytes(random.below(200)));
      if (round % 2 === 0) bytes.write("\xfeSMB", "latin1");
      await anna.connection.receive(bytes);
      assert.ok(anna.closed, bytes.toString("hex"));
    }
  });

  it("a length beyond the limit is refused before anything comes", () => {
    const most = limits.pieceBytesMax + 1024;
    const head = Buffer.alloc(4);
    const taken: number[] = [];
    const framer = new Framer((message) => taken.push(message.length));
    head.writeUInt32BE(most);
    framer.take(head);
    framer.take(Buffer.alloc(most));
    assert.deepEqual(taken, [most]);
    head.writeUInt32BE(most + 1);
    assert.throws(() => framer.take(head), MalformedMessage);
  });
});

interface Prepared {
  readonly anna: SmbClient;
  readonly file: Buffer;
  readonly folder: Buffer;
}

async function prepared(server: SmbServer): Promise<Prepared> {
  const anna = await client(server);
  const { file } = await anna.create("file");
  const { file: directory } = await anna.create("", { disposition: 1, access: 0x1200a9 });
  return { anna, file, folder: directory };
}
