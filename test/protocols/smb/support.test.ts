import assert from "node:assert/strict";
import { CODES, CREATE_CONTEXTS, type Field, FLAGS } from "../../../src/protocols/smb/support.js";
import { SMB2_CLOSE, SMB2_CREATE, SMB2_LOCK, SMB2_READ } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_INFO_CLASS,
  STATUS_NOT_SUPPORTED,
} from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { type Asked, createBody, type CreateOptions, fixed } from "./client.js";
import {
  closeRequest,
  ioctlRequest,
  listRequest,
  must,
  notifyRequest,
  OPEN_DIRECTORY,
  queryInfoRequest,
  setInfoRequest,
  writeRequest,
} from "./requests.js";
import { client, SmbWorld } from "./world.js";

/** Makes the request that carries a value. */
type Maker<V = number> = (value: V, file: Buffer, directory: Buffer) => Asked;

const creating = (options: CreateOptions): Asked => ({
  command: SMB2_CREATE,
  body: createBody("f", options),
});

function withField({ command, body }: Asked, at: number, bytes: number, value: number): Asked {
  body.writeUIntLE(value, at, bytes);
  return { command, body };
}

/** The width of each field in bits, and a request that succeeds with none of them set, if there is one. */
const FLAG_REQUESTS: Record<keyof typeof FLAGS, readonly [number, Maker]> = {
  createOptions: [32, (options) => creating({ options })],
  desiredAccess: [32, (access) => creating({ access })],
  shareAccess: [32, (sharing) => creating({ sharing, access: 0x80 })],
  securityInformation: [32, (parts, file) => queryInfoRequest(file, 0, parts)],
  close: [16, (flags, file) => ({ command: SMB2_CLOSE, body: fixed(24, { u16_2: flags, b_8: file }) })],
  read: [
    8,
    (flags, file) => ({ command: SMB2_READ, body: fixed(49, { u8_3: flags, u32_4: 1, b_16: file }) }),
  ],
  write: [32, (flags, file) => withField(writeRequest(file, "x"), 44, 4, flags)],
  lock: [
    32,
    (flags, file) => ({
      command: SMB2_LOCK,
      body: fixed(48, { u16_2: 1, b_8: file, u32_40: flags === 4 ? 4 : (flags | (flags & 3 ? 0 : 1)) >>> 0 }),
    }),
  ],
  ioctl: [32, (flags, file) => withField(ioctlRequest(0x9003c, file), 48, 4, (flags | 1) >>> 0)],
  queryDirectory: [8, (flags, _, directory) => listRequest(directory, "*", flags)],
  changeNotify: [16, (flags, _, directory) => withField(notifyRequest(directory), 2, 2, flags)],
};

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i);
const CLASSES = upTo(90);
/** MS-FSCC 2.3 and MS-SMB2 2.2.31: those that the table does not name. */
const OTHER_CONTROLS = [
  0x9002c, 0x90058, 0x90060, 0x90064, 0x90073, 0x9008f, 0x90098, 0x9009c, 0x900a0, 0x900a4, 0x900a8, 0x900ac,
  0x900bc, 0x900d7, 0x900eb, 0x900ef, 0x900fc, 0x90100, 0x90117, 0x90138, 0x9013c, 0x90194, 0x9027c, 0x90284,
  0x902d8, 0x90300, 0x90304, 0x90350, 0x90364, 0x90380, 0x903d3, 0x9042b, 0x90440, 0x94264, 0x98134, 0x98268,
  0x98344, 0x983e8, 0x9c280, 0x110018, 0x11400c, 0x1400ec, 0x1441bb,
];

/** The values to try besides those of the table. */
const CODE_REQUESTS: Record<keyof typeof CODES, readonly [readonly number[], Maker]> = {
  control: [OTHER_CONTROLS, (code, file) => ioctlRequest(code, file)],
  queryFile: [CLASSES, (code, file) => queryInfoRequest(file, code)],
  setFile: [CLASSES, (code, file) => setInfoRequest(file, code, Buffer.alloc(40))],
  queryFileSystem: [upTo(16), (code, file) => withField(queryInfoRequest(file, code), 2, 1, 2)],
  queryDirectory: [CLASSES, (code, _, directory) => withField(listRequest(directory, "*"), 2, 1, code)],
  channel: [upTo(4), (channel, file) => withField(writeRequest(file, "x"), 32, 4, channel)],
  queryInfoType: [upTo(6), (type, file) => withField(queryInfoRequest(file, 4), 2, 1, type)],
  setInfoType: [upTo(6), (type, file) => withField(setInfoRequest(file, 4, Buffer.alloc(40)), 2, 1, type)],
};

/** Where an honoured value cannot succeed in these requests: it needs a pipe, or the share to have ACLs. */
const NEEDS_MORE = new Set(["control 0x11c017", "setInfoType 0x3"]);
const UNSERVED = [STATUS_NOT_SUPPORTED, STATUS_INVALID_INFO_CLASS, STATUS_INVALID_DEVICE_REQUEST];

/** Sends each value with handles of its own. `has`: whether a listed value stands for the one that is sent. */
async function walk<V extends number | string>(
  name: string,
  field: Field<V>,
  values: readonly V[],
  make: Maker<V>,
  has = (listed: V, value: V) => listed === value,
) {
  const server = await new SmbWorld().server();
  let anna = await client(server);
  await must(anna, writeRequest((await anna.create("f")).file, "text"));
  for (const value of values) {
    if (anna.closed) anna = await client(server);
    const [{ file }, { file: directory }] = [await anna.create("f"), await anna.create("", OPEN_DIRECTORY)];
    const response = anna.ask(make(value, file, directory));
    await quiet();
    await anna.ask(closeRequest(file), closeRequest(directory));
    const { status } = (await response)[0] ?? assert.fail();
    const isIn = (listed: Readonly<Record<string, V>>) =>
      Object.values(listed).some((each) => has(each, value));
    const what = `${name} ${typeof value === "number" ? `0x${value.toString(16)}` : value}`;
    const treatment = field.others.find(([, listed]) => isIn(listed))?.[0] ?? field.rest;
    if (isIn(field.honoured)) assert.equal(UNSERVED.includes(status), NEEDS_MORE.has(what), what);
    else if (typeof treatment === "number") assert.equal(status, treatment, what);
    // The close ends a CHANGE_NOTIFY with STATUS_NOTIFY_CLEANUP, which is a success too.
    else assert.equal(status >>> 30, 0, what);
  }
}

const listedIn = <V>({ honoured, others }: Field<V>) =>
  [honoured, ...others.map(([, values]) => values)].flatMap((values) => Object.values(values));

describe("SMB: each value of a request is honoured, rejected or ignored as the table says", () => {
  for (const [name, [width, make]] of Object.entries(FLAG_REQUESTS))
    it(`the bits of ${name}`, () =>
      walk<number>(
        name,
        FLAGS[name as keyof typeof FLAGS],
        upTo(width).map((bit) => 2 ** bit),
        make,
        (listed, bit) => (listed & bit) !== 0,
      ));

  for (const [name, [more, make]] of Object.entries(CODE_REQUESTS))
    it(`the codes of ${name}`, () => {
      const field: Field = CODES[name as keyof typeof CODES];
      return walk(name, field, [...new Set([...listedIn(field), ...more])], make);
    });

  it("create contexts", () =>
    walk("context", CREATE_CONTEXTS, [...listedIn(CREATE_CONTEXTS), "Othr"], (name) => {
      const data = Buffer.concat([Buffer.from(name, "latin1"), Buffer.alloc(48 - name.length)]);
      const head = Buffer.from(new Uint16Array([0, 0, 16, name.length, 0, 32, 32, 0]).buffer);
      return creating({ contexts: Buffer.concat([head, data]) });
    }));

  it("no value stands in two places", () => {
    for (const field of [...Object.values<Field>(FLAGS), ...Object.values<Field>(CODES)])
      assert.equal(new Set(listedIn(field)).size, listedIn(field).length);
  });
});
