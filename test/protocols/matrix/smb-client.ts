import { randomBytes } from "node:crypto";
import { statusName } from "../../../src/protocols/smb/wire/errors.js";
import {
  type Command,
  HEADER,
  SMB2_CLOSE,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { until } from "../../until.js";
import { context, type CreateOptions, fixed, leaseOf, type SmbClient } from "../smb/client.js";
import type { ProtocolClient, Hold, Operation } from "./client.js";

const READ = 0x120089;
const WRITE = 0x120116;
const BOTH = READ | WRITE;
const DELETE = 0x10080;
const OPEN = 1;
const ON_CLOSE = 0x1000;
const READERS = 1;
const EXCLUSIVE_NOW = 0x12;
const WITHIN_MS = 60_000;
const RENAME = 10;
const DISPOSITION = 13;

const HOLDS: Readonly<Record<Hold, CreateOptions>> = {
  "reads it": { access: READ },
  "writes, others read": { access: BOTH, sharing: READERS },
  "has it alone": { access: BOTH, sharing: 0 },
  "locked its bytes": { access: BOTH },
  "deletes it on closing": { access: BOTH | DELETE },
  "caches its writes": { access: BOTH },
};
const LEASE = 0xff;
const EVERYTHING = 7;
const ACKNOWLEDGE = 1;

/** Thrown by a step that was rejected. */
class Rejected extends Error {}

/** An SMB client, at one node. */
export function smbClient(client: SmbClient): ProtocolClient {
  const step = async (command: Command, body: Buffer) => {
    const { status, body: response } = await client.one(command, body);
    if (status !== 0) throw new Rejected(statusName(status).replace("STATUS_", ""));
    return response;
  };
  const open = async (name: string, options: CreateOptions) => {
    const { status, file } = await client.create(name, { disposition: OPEN, ...options });
    if (status !== 0) throw new Rejected(statusName(status).replace("STATUS_", ""));
    return file;
  };
  const close = async (file: Buffer) => void (await step(SMB2_CLOSE, fixed(24, { b_8: file })));
  const lock = (file: Buffer) =>
    step(SMB2_LOCK, fixed(48, { u16_2: 1, b_8: file, u64_32: 3, u32_40: EXCLUSIVE_NOW }));
  const set = (file: Buffer, infoClass: number, data: Buffer) => {
    const head = fixed(33, { u8_2: 1, u8_3: infoClass, u32_4: data.length, u16_8: HEADER + 32, b_16: file });
    return step(SMB2_SET_INFO, Buffer.concat([head, data]));
  };
  const write = async (file: Buffer) => {
    const head = fixed(49, { u16_2: HEADER + 48, u32_4: 3, b_16: file });
    await step(SMB2_WRITE, Buffer.concat([head, Buffer.from("new")]));
  };
  /** Writes what it has kept to itself as soon as somebody asks, and agrees to each step. Answers what ends that. */
  const cache = async (name: string) => {
    const key = randomBytes(16);
    const contexts = context.list(["RqLs", leaseOf(key, EVERYTHING)]);
    const file = await open(name, { access: BOTH, oplock: LEASE, contexts });
    let written = false;
    let done = false;
    const gaveUp = (async () => {
      while (!done) {
        await until("somebody asks", WITHIN_MS, () => done || client.notices.length > 0);
        const notice = client.notices.shift()?.body;
        if (notice === undefined) continue;
        if (!written) await write(file);
        written = true;
        if (notice.readUInt32LE(4) === ACKNOWLEDGE)
          await step(SMB2_OPLOCK_BREAK, fixed(36, { b_8: key, u32_24: notice.readUInt32LE(28) }));
      }
    })();
    return async () => {
      done = true;
      await gaveUp;
      await close(file);
    };
  };
  const asks: Readonly<
    Record<Operation, readonly [CreateOptions, (file: Buffer, name: string) => Promise<string | void>]>
  > = {
    read: [
      { access: READ },
      async (file) => (await step(SMB2_READ, fixed(49, { u32_4: 3, b_16: file }))).toString("latin1", 16),
    ],
    write: [{ access: WRITE }, write],
    lock: [{ access: BOTH }, async (file) => void (await lock(file))],
    delete: [{ access: DELETE, options: ON_CLOSE }, async () => {}],
    rename: [
      { access: DELETE },
      async (file, name) => {
        const to = utf16(`${name}-moved`);
        await set(file, RENAME, Buffer.concat([fixed(20, { u16_0: 0, u32_16: to.length }), to]));
      },
    ],
  };
  return {
    holds: Object.keys(HOLDS) as Hold[],
    async hold(name, how) {
      if (how === "caches its writes") return cache(name);
      const file = await open(name, HOLDS[how]);
      if (how === "locked its bytes") await lock(file);
      if (how === "deletes it on closing") await set(file, DISPOSITION, Buffer.from([1]));
      return () => close(file);
    },
    async want(name, options) {
      const [access, act] = asks[options];
      try {
        const file = await open(name, access);
        try {
          return (await act(file, name)) ?? "done";
        } finally {
          await close(file);
        }
      } catch (thrown) {
        if (thrown instanceof Rejected) return thrown.message;
        throw thrown;
      }
    },
  };
}
