import { SMB2_FLUSH, SMB2_READ } from "../../../src/protocols/smb/wire/header.js";
import { FILE_GENERIC_READ, FILE_OPEN } from "../../../src/protocols/smb/wire/create.js";
import { FileInformationClass } from "../../../src/protocols/smb/wire/fscc.js";
import { type Asked, fixed } from "../../../src/testing/smb/talker.js";
import {
  listRequest,
  namesIn,
  OPEN_DIRECTORY,
  queryInfoRequest,
  setInfoRequest,
  uint64s,
} from "../../protocols/smb/requests.js";
import type { Open, PersistentSession } from "../main-job/smb-session.js";

/** A scripted client. It sends what a Windows program or a Mac would, by the specifications and published sources. */
export interface Program {
  /** One unit of its work. They are numbered from 0. */
  round(number: number): Promise<void>;
  /** Ends its work after so many rounds, and checks through another node that each has left its result, once. */
  verify(rounds: number, reader: PersistentSession): Promise<void>;
  /** Writes once more through a handle that it has opened as write-through, and returns the file's name. */
  writeThrough?(): Promise<string>;
}

export interface Setting {
  readonly session: PersistentSession;
  /** The program's own. */
  readonly directory: string;
  /** A client on another host, at a node that is not killed. */
  readonly otherHost: () => PersistentSession;
}

/** FILE_WRITE_THROUGH, FILE_NO_INTERMEDIATE_BUFFERING and FILE_NON_DIRECTORY_FILE. */
export const UNBUFFERED_WRITE_THROUGH = 0x4a;
/** The most that one credit pays for. */
const READ_BYTES = 65_536;

export const flushRequest = (file: Buffer): Asked => ({
  command: SMB2_FLUSH,
  body: fixed(24, { b_8: file }),
});

/** FileBasicInformation that sets LastWriteTime alone. */
export const writtenAt = (time: bigint): Buffer => uint64s(0, 0, time, 0, 0);

/** A request that has to succeed. It is built again after a reconnect, which changes the FileId. */
export async function on(
  session: PersistentSession,
  open: Open,
  request: (file: Buffer) => Asked,
): Promise<Buffer> {
  const { body } = await session.must(request(open.fileId).command, () => request(open.fileId).body);
  return body;
}

export async function setInfo(
  session: PersistentSession,
  open: Open,
  name: keyof typeof FileInformationClass,
  data: Buffer,
): Promise<void> {
  await on(session, open, (file) => setInfoRequest(file, FileInformationClass[name], data));
}

export async function queryInfo(
  session: PersistentSession,
  open: Open,
  name: keyof typeof FileInformationClass,
): Promise<Buffer> {
  return (await on(session, open, (file) => queryInfoRequest(file, FileInformationClass[name]))).subarray(8);
}

export async function endOfFile(session: PersistentSession, open: Open): Promise<number> {
  return Number((await queryInfo(session, open, "FileStandardInformation")).readBigUInt64LE(8));
}

export async function read(
  session: PersistentSession,
  open: Open,
  offset: number,
  length: number,
): Promise<Buffer> {
  const body = (file: Buffer) => fixed(49, { u32_4: length, u64_8: offset, b_16: file });
  return (await on(session, open, (file) => ({ command: SMB2_READ, body: body(file) }))).subarray(16);
}

export async function contentOf(session: PersistentSession, name: string): Promise<Buffer> {
  const open = await session.create(name, { access: FILE_GENERIC_READ, disposition: FILE_OPEN });
  const pieces: Buffer[] = [];
  for (let at = 0, end = await endOfFile(session, open); at < end; at += READ_BYTES)
    pieces.push(await read(session, open, at, READ_BYTES));
  await session.close(open);
  return Buffer.concat(pieces);
}

/** The sorted entries of a directory that fits one response. */
export async function namesOf(session: PersistentSession, directory: string): Promise<string[]> {
  const open = await session.create(directory, OPEN_DIRECTORY);
  const names = namesIn(await on(session, open, (file) => listRequest(file, "*")));
  await session.close(open);
  return names.filter((name) => name !== "." && name !== "..").sort();
}

export const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
