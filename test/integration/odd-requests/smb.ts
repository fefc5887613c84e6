import { statusName } from "../../../src/protocols/smb/wire/errors.js";
import {
  type Command,
  SMB2_CHANGE_NOTIFY,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_FLUSH,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_QUERY_INFO,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { STATUS_INTERNAL_ERROR } from "../../../src/protocols/smb/wire/status.js";
import {
  type Asked,
  context,
  createBody,
  fixed,
  leaseOf,
  type SmbTalker,
} from "../../protocols/smb/client.js";
import * as requests from "../../protocols/smb/requests.js";
import { type Fuzzer, type Odd, Recent } from "./odd.js";
import type { Rig } from "./rig.js";

const ALL_ACCESS = 0x1f01ff;
const CONTROLS = [0x900c0, 0x11c017, 0x140078, 0x1401d4, 0x1401fc, 0x144064, 0x1440f2, 0x1480f2, 0x98208];

type Maker = (odd: Odd, file: Buffer) => Asked;

const nameOf = (odd: Odd) => odd.path().replaceAll("/", "\\");
const space = (odd: Odd) => odd.mostly(65_536, () => odd.random.pick([0, 1, 8, 20, 100, odd.word()]));
const raw = (length: number, values: Parameters<typeof fixed>[1]) => fixed(length + 2, values).subarray(2);
const asked = (command: Command, ...parts: Buffer[]): Asked => ({ command, body: Buffer.concat(parts) });

const create: Maker = (odd, file) => {
  const { random } = odd;
  const contexts: [string, Buffer][] = [
    ["RqLs", leaseOf(odd.guid(), random.below(8))],
    ["DH2Q", raw(32, { u32_2: odd.word(), u32_6: 2, b_18: Buffer.from(random.bytes(16)) })],
    random.pick<[string, Buffer]>([
      ["DH2C", raw(36, { b_2: file, b_18: odd.guid(), u32_34: 2 })],
      ["DHnC", file],
      ["DH2Q", raw(32, { u32_6: 2, b_18: odd.guid() })],
      [random.pick(["DHnQ", "MxAc", "QFid", "TWrp", "ExtA", "RqLs", "SecD"]), odd.bytes()],
    ]),
  ];
  const body = createBody(nameOf(odd), {
    access: odd.mostly(ALL_ACCESS, () => odd.word()),
    sharing: odd.mostly(7, () => random.below(9)),
    disposition: odd.mostly(3, () => random.below(7)),
    options: odd.mostly(0, () => random.pick([1, 1, 0x40, 0x1000, 0x1001, odd.word()])),
    attributes: odd.mostly(0, () => odd.word()),
    oplock: random.pick([0, 0, 1, 8, 9, 0xff, 0xff]),
    contexts: context.list(...contexts.filter(() => random.chance(0.35))),
  });
  return asked(SMB2_CREATE, body);
};

const setInfo: Maker = (odd, file) => {
  const { random } = odd;
  const target = utf16(nameOf(odd));
  const naming = Buffer.concat([raw(20, { u8_2: random.below(2), u32_18: target.length }), target]);
  const times = { u64_2: odd.number(), u64_10: odd.number(), u64_18: odd.number(), u32_34: odd.word() };
  const [infoClass, data] = random.pick<[number, Buffer]>([
    [4, raw(40, times)],
    [random.pick([10, 11]), naming],
    [13, Buffer.of(random.below(2))],
    [random.pick([14, 19, 20, 39]), raw(8, { u64_2: odd.position() })],
    [random.pick([0, 4, 10, 11, 15, 16, 40, 64, 255]), odd.bytes()],
  ]);
  const head = { u8_2: odd.mostly(1, () => random.below(5)), u8_3: infoClass, u32_4: data.length, u16_8: 96 };
  return asked(SMB2_SET_INFO, fixed(33, { ...head, b_16: file }), data);
};

const lock: Maker = (odd, file) => {
  const flags = odd.random.pick([1, 2, 4, 4, 0x11, 0x12, 0x12, odd.word()]);
  const elements = odd.some(
    odd.mostly(1, () => 70),
    () => raw(24, { u64_2: odd.number(), u64_10: odd.number(), u32_18: flags }),
  );
  const head = fixed(48, { u16_2: elements.length, u32_4: odd.word(), b_8: file }).subarray(0, 24);
  return asked(SMB2_LOCK, head, ...elements);
};

const ioctl: Maker = (odd, file) => {
  const chunks = odd.some(3, () =>
    raw(24, { u64_2: odd.position(), u64_10: odd.position(), u32_18: odd.word() }),
  );
  const copy = Buffer.concat([raw(32, { b_2: file, u32_26: chunks.length }), ...chunks]);
  return requests.ioctlRequest(
    odd.random.pick(CONTROLS),
    file,
    odd.mostly(copy, () => odd.bytes()),
  );
};

const MAKERS: readonly Maker[] = [
  ...[create, create, create, create, create, create, setInfo, setInfo, setInfo, lock, lock, ioctl],
  (_, file) => requests.closeRequest(file),
  (_, file) => requests.closeRequest(file),
  (_, file) => asked(SMB2_FLUSH, fixed(24, { b_8: file })),
  (odd, file) => asked(SMB2_READ, fixed(49, { u32_4: space(odd), u64_8: odd.number(), b_16: file })),
  (odd, file) => {
    const data = odd.bytes();
    const head = { u16_2: 112, u32_4: data.length, u64_8: odd.position(), b_16: file, u32_44: odd.word() };
    return asked(SMB2_WRITE, fixed(49, head), data);
  },
  (odd, file) => {
    const what = { u8_2: odd.random.between(1, 4), u8_3: odd.random.below(64), u32_16: odd.word() };
    return asked(SMB2_QUERY_INFO, fixed(41, { ...what, u32_4: space(odd), b_24: file }));
  },
  (odd, file) => {
    const list = requests.listRequest(
      file,
      odd.mostly("*", () => odd.text()),
      odd.random.below(32),
    );
    list.body.writeUInt8(odd.random.pick([1, 2, 3, 12, 37, 38, 60, 99]), 2);
    list.body.writeUInt32LE(space(odd), 28);
    return list;
  },
  (odd, file) => asked(SMB2_CHANGE_NOTIFY, fixed(32, { u32_4: space(odd), b_8: file, u32_24: odd.word() })),
  (odd, file) => asked(SMB2_OPLOCK_BREAK, fixed(24, { u8_2: odd.random.below(10), b_8: file })),
  (odd) => asked(SMB2_OPLOCK_BREAK, fixed(36, { b_8: odd.guid(), u32_24: odd.random.below(9) })),
];

export class SmbFuzzer implements Fuzzer {
  private readonly files = new Recent<Buffer>();
  private talker: SmbTalker | undefined;
  private node = "";

  constructor(private readonly rig: Rig) {}

  async moveTo(node: string): Promise<void> {
    this.node = node;
    const talker = await this.rig.smb(node, undefined, this.talker?.sessionId);
    // Or the other protocols would mostly wait.
    talker.onNotice = ({ body }) => {
      const isLease = body.readUInt16LE() === 44;
      const ack = isLease
        ? fixed(36, { b_8: body.subarray(8, 24), u32_24: body.readUInt32LE(28) })
        : fixed(24, { u8_2: body.readUInt8(2), b_8: body.subarray(8, 24) });
      void talker.one(SMB2_OPLOCK_BREAK, ack);
    };
    this.talker = talker;
  }

  async request(odd: Odd): Promise<string> {
    const { random } = odd;
    const make = (file: Buffer): Asked => ({
      ...random.pick(MAKERS)(odd, file),
      flags: odd.mostly(0, () => SMB2_FLAGS_REPLAY_OPERATION),
    });
    const file = this.files.pick(odd) ?? requests.NO_FILE;
    const first = make(file);
    const more = odd.mostly([], () => odd.some(4, () => requests.related(make(requests.NO_FILE))));
    if (this.talker?.closed) await this.moveTo(this.node);
    const responses = (await this.talker?.ask(first, ...more)) ?? [];
    for (const { header, status, body } of responses) {
      // MS-SMB2 3.3.5.2.7 has that status for a request that would wait in the middle of a compound.
      if (status === STATUS_INTERNAL_ERROR && header.Command !== SMB2_CHANGE_NOTIFY)
        return `FAULT ${header.Command} of ${[first, ...more].map((each) => `${each.command}:${each.body.toString("hex", 0, 200)}`).join(" ")}`;
      if (status === 0 && header.Command === SMB2_CREATE) this.files.add(Buffer.from(body.subarray(64, 80)));
    }
    if (first.command === SMB2_CLOSE && responses[0]?.status === 0) this.files.drop((each) => each === file);
    const status = responses[0]?.status ?? -1;
    return status === -1 ? "closed" : statusName(status).replace("STATUS_", "");
  }
}
