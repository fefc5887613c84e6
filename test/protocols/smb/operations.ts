import assert from "node:assert/strict";
import { SMB2_CLOSE, SMB2_CREATE, SMB2_SET_INFO } from "../../../src/protocols/smb/wire/header.js";
import { SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB } from "../../../src/protocols/smb/wire/messages.js";
import { guidOf } from "../../filenode/world.js";
import {
  type Asked,
  context,
  createBody,
  type CreateOptions,
  fixed,
  leaseOf,
  type SmbClient,
} from "./client.js";
import { Disposition, requests } from "./linux-client.js";
import { NO_FILE, OPEN_DIRECTORY, related, renameRequest } from "./requests.js";

const FILE_GENERIC_READ = 0x120089;
const DELETING = { disposition: Disposition.OPEN, access: 0x10080 };

export const DELETE_PENDING: Asked = {
  command: SMB2_SET_INFO,
  body: Buffer.concat([fixed(33, { u8_2: 1, u8_3: 13, u32_4: 1, u16_8: 96, b_16: NO_FILE }), Buffer.of(1)]),
};
const READ: Asked = { ...requests.read(NO_FILE), body: fixed(49, { u32_4: 1, b_16: NO_FILE }) };
const CLOSE: Asked = {
  command: SMB2_CLOSE,
  body: fixed(24, { u16_2: SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB, b_8: NO_FILE }),
};

/** An RWH lease and a durable v2 context, as Windows sends them. */
export function leased(name: string, persistent = true): CreateOptions {
  const guid = Buffer.from(guidOf(name));
  const durable = fixed(32, { u32_4: persistent ? 2 : 0, b_16: guid }).fill(0, 0, 4);
  return { oplock: 0xff, contexts: context.list(["DH2Q", durable], ["RqLs", leaseOf(guid, 7)]) };
}

/** Whole operations on or beside a file that exists: `unlink` as Linux sends it, the others in the manner of Windows. */
export function smbOperations(client: SmbClient) {
  const send = async (...asked: Asked[]) => {
    for (const { status } of await client.ask(...asked)) assert.equal(status, 0);
  };
  const opening = (name: string, options: CreateOptions, ...more: Asked[]) =>
    send({ command: SMB2_CREATE, body: createBody(name, options) }, ...[...more, CLOSE].map(related));
  return {
    create: (name) => opening(`${name}.new`, { disposition: Disposition.CREATE, ...leased(name) }),
    open: (name) => opening(name, { disposition: Disposition.OPEN, ...leased(name) }),
    read: (name) =>
      opening(name, { disposition: Disposition.OPEN, access: FILE_GENERIC_READ, ...leased(name) }, READ),
    rename: (name) => opening(name, DELETING, renameRequest(NO_FILE, `${name}.new`)),
    delete: (name) => opening(name, DELETING, DELETE_PENDING),
    unlink: (name) => send(...requests.unlink(name)),
    mkdir: (name) => opening(`${name}.new`, { ...OPEN_DIRECTORY, disposition: Disposition.CREATE }),
  } satisfies Record<string, (name: string) => Promise<void>>;
}
