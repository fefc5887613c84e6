/** The attempts of `modes.py rights` over SMB, WebDAV and gRPC, in the lab. Each leaves the tree as it was. */
import assert from "node:assert/strict";
import { connect, ErrorCode, HoldfastError } from "../../../src/client/index.js";
import { STATUS_ACCESS_DENIED } from "../../../src/protocols/smb/wire/status.js";
import { fixed, PASSWORD } from "../../../src/testing/smb/talker.js";
import { access } from "../../../src/wire/access.js";
import { PORTS, VIRTUAL_IP } from "../../lab/addresses.js";
import { TcpSmbClient } from "../../lab/smb.js";

export type Attempt = "stat" | "rename" | "list" | "mkdir" | "read" | "write";

export interface Client {
  /** False: access is denied. Any other error is thrown. */
  tries(attempt: Attempt, path: string): Promise<boolean>;
  close(): Promise<unknown>;
}

const SMB2_CLOSE = 6;
const [FILE_OPEN, FILE_CREATE] = [1, 2];
const DIRECTORY_UNTIL_CLOSE = 0x1001;

/** SMB decides at the open. */
export async function overSmb(user: string, share: string): Promise<Client> {
  const smb = await TcpSmbClient.connect(VIRTUAL_IP);
  await smb.negotiate();
  await smb.logon(user);
  await smb.connectTree(share);
  const { readAttributes, readData, writeData } = access;
  const masks = {
    stat: readAttributes,
    rename: access.delete,
    list: readData,
    read: readData,
    write: writeData,
  };
  return {
    async tries(attempt, path) {
      const name = path.replaceAll("/", "\\");
      const { status, file } = await (attempt === "mkdir"
        ? smb.create(`${name}\\new`, {
            access: access.delete,
            disposition: FILE_CREATE,
            options: DIRECTORY_UNTIL_CLOSE,
          })
        : smb.create(name, { access: masks[attempt], disposition: FILE_OPEN, options: 0 }));
      if (status === 0) await smb.must(SMB2_CLOSE, Buffer.concat([fixed(24).subarray(0, 8), file]));
      else assert.equal(status, STATUS_ACCESS_DENIED);
      return status === 0;
    },
    close: async () => smb.socket.destroy(),
  };
}

export async function overWebdav(user: string, share: string): Promise<Client> {
  const authorization = `Basic ${btoa(`${user}:${PASSWORD}`)}`;
  const ask = async (method: string, path: string, headers = {}) => {
    const url = `http://${VIRTUAL_IP}:${PORTS.dav}/${share}/${path}`;
    const response = await fetch(url, { method, headers: { authorization, ...headers } });
    const text = await response.text();
    assert.ok(response.ok || response.status === 403, `${method} ${path}: ${response.status} ${text}`);
    return response.ok;
  };
  const move = (from: string, to: string) => ask("MOVE", from, { destination: `/${share}/${to}` });
  const attempts: Record<Attempt, (path: string) => Promise<boolean>> = {
    stat: (path) => ask("PROPFIND", path, { depth: "0" }),
    list: (path) => ask("PROPFIND", path, { depth: "1" }),
    read: (path) => ask("GET", path),
    write: (path) => ask("PUT", path),
    rename: async (path) => (await move(path, `${path}~`)) && move(`${path}~`, path),
    mkdir: async (path) => (await ask("MKCOL", `${path}/new`)) && ask("DELETE", `${path}/new`),
  };
  return { tries: (attempt, path) => attempts[attempt](path), close: async () => {} };
}

/** Without a certificate, and so as nobody. */
export async function overGrpc(nodes: string[], share: string): Promise<Client> {
  const session = await connect({ nodes, deadlineMs: 60_000 });
  const drain = async (items: AsyncIterable<unknown>) => {
    for await (const _ of items);
  };
  const attempts: Record<Attempt, (file: string) => Promise<unknown>> = {
    stat: (file) => session.stat(file),
    list: (file) => drain(session.list(file)),
    read: (file) => drain(session.readFile(file)),
    write: (file) => session.writeFile(file, Buffer.alloc(0)),
    rename: (file) => session.rename(file, `${file}~`).then(() => session.rename(`${file}~`, file)),
    mkdir: (file) =>
      session.mkdir(`${file}/new`).then(() => session.remove(`${file}/new`, { directory: true })),
  };
  return {
    async tries(attempt, path) {
      try {
        await attempts[attempt](`${share}:/${path}`);
        return true;
      } catch (error) {
        if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return false;
        throw error;
      }
    },
    close: () => session.close(),
  };
}
