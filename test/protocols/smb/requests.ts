import assert from "node:assert/strict";
import {
  SMB2_CHANGE_NOTIFY,
  SMB2_CLOSE,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_IOCTL,
  SMB2_QUERY_DIRECTORY,
  SMB2_QUERY_INFO,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { STATUS_NO_MORE_FILES, STATUS_NO_SUCH_FILE } from "../../../src/protocols/smb/wire/status.js";
import { type Asked, fixed, type SmbTalker } from "./client.js";

/** The FileId that stands for that of the request before, and for none. */
export const NO_FILE = Buffer.alloc(16, 0xff);
export const OPEN_DIRECTORY = { disposition: 1, access: 0x1200a9, options: 1 } as const;
export const MAY_DELETE = 0x13019f;

export const related = (asked: Asked): Asked => ({ ...asked, flags: SMB2_FLAGS_RELATED_OPERATIONS });

export const closeRequest = (file: Buffer): Asked => ({
  command: SMB2_CLOSE,
  body: fixed(24, { b_8: file }),
});

export function writeRequest(file: Buffer, text: string, offset = 0): Asked {
  const data = Buffer.from(text);
  const head = fixed(49, { u16_2: 112, u32_4: data.length, u64_8: offset, b_16: file });
  return { command: SMB2_WRITE, body: Buffer.concat([head, data]) };
}

export function renameRequest(file: Buffer, target: string): Asked {
  const name = utf16(target);
  const info = Buffer.concat([Buffer.alloc(20), name]);
  info.writeUInt32LE(name.length, 16);
  const head = fixed(33, { u8_2: 1, u8_3: 10, u32_4: info.length, u16_8: 96, b_16: file });
  return { command: SMB2_SET_INFO, body: Buffer.concat([head, info]) };
}

/** Of a file; with `parts`, of its security descriptor. */
export function setInfoRequest(file: Buffer, infoClass: number, data: Buffer, parts?: number): Asked {
  const type = parts === undefined ? 1 : 3;
  const head = fixed(33, {
    u8_2: type,
    u8_3: infoClass,
    u32_4: data.length,
    u16_8: 96,
    u32_12: parts ?? 0,
    b_16: file,
  });
  return { command: SMB2_SET_INFO, body: Buffer.concat([head, data]) };
}

/** Likewise. */
export function queryInfoRequest(file: Buffer, infoClass: number, parts?: number): Asked {
  const type = parts === undefined ? 1 : 3;
  const body = fixed(41, { u8_2: type, u8_3: infoClass, u32_4: 4_096, u32_16: parts ?? 0, b_24: file });
  return { command: SMB2_QUERY_INFO, body };
}

export const uint32s = (...values: number[]) => Buffer.from(new Uint32Array(values).buffer);
export const uint64s = (...values: (number | bigint)[]) =>
  Buffer.from(new BigUint64Array(values.map(BigInt)).buffer);

export function ioctlRequest(code: number, file: Buffer, input: Buffer = Buffer.alloc(0)): Asked {
  const head = fixed(57, {
    u32_4: code,
    b_8: file,
    u32_24: 120,
    u32_28: input.length,
    u32_44: 65_536,
    u32_48: 1,
  });
  return { command: SMB2_IOCTL, body: Buffer.concat([head, input]) };
}

export const notifyRequest = (directory: Buffer): Asked => ({
  command: SMB2_CHANGE_NOTIFY,
  body: fixed(32, { u16_2: 1, u32_4: 4_096, b_8: directory, u32_24: 3 }),
});

/** Asks for FileNamesInformation. */
export function listRequest(directory: Buffer, pattern: string, flags = 0): Asked {
  const text = utf16(pattern);
  const head = fixed(33, {
    u8_2: 12,
    u8_3: flags,
    b_8: directory,
    u16_24: 96,
    u16_26: text.length,
    u32_28: 65_536,
  });
  return { command: SMB2_QUERY_DIRECTORY, body: Buffer.concat([head, text]) };
}

/** The names in the response to `listRequest` or `notifyRequest`. */
export function namesIn(body: Buffer): string[] {
  const names: string[] = [];
  for (let at = 8, next = -1; next !== 0; at += next) {
    next = body.readUInt32LE(at);
    names.push(body.toString("utf16le", at + 12, at + 12 + body.readUInt32LE(at + 8)));
  }
  return names;
}

export const send = (client: SmbTalker, { command, body }: Asked) => client.one(command, body);
export const must = (client: SmbTalker, { command, body }: Asked) => client.must(command, body);

/** The entries of a directory, without "." and "..". */
export async function list(client: SmbTalker, directory: string, pattern = "*"): Promise<string[]> {
  const { file, status } = await client.create(directory, OPEN_DIRECTORY);
  assert.equal(status, 0);
  const names: string[] = [];
  for (;;) {
    const page = await send(client, listRequest(file, pattern));
    if (page.status === STATUS_NO_MORE_FILES || page.status === STATUS_NO_SUCH_FILE) break;
    assert.equal(page.status, 0);
    names.push(...namesIn(page.body));
  }
  await must(client, closeRequest(file));
  return names.filter((name) => name !== "." && name !== "..");
}
