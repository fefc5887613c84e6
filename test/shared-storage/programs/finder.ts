import assert from "node:assert/strict";
import { FILE_CREATE, FILE_OPEN, FILE_OPEN_IF } from "../../../src/protocols/smb/wire/create.js";
import { FileInformationClass } from "../../../src/protocols/smb/wire/fscc.js";
import { SMB2_CREATE } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_DELETE_PENDING,
  STATUS_OBJECT_NAME_COLLISION,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import { windowsTime } from "../../../src/protocols/smb/wire/times.js";
import {
  type Response,
  type Asked,
  createBody,
  type CreateOptions,
} from "../../../src/testing/smb/talker.js";
import {
  closeRequest,
  NO_FILE,
  queryInfoRequest,
  related,
  setInfoRequest,
  writeRequest,
} from "../../protocols/smb/requests.js";
import { assertSuccess } from "../main-job/smb-session.js";
import {
  contentOf,
  flushRequest,
  namesOf,
  on,
  type Program,
  type Setting,
  upTo,
  writtenAt,
} from "./program.js";

const { FileAllInformation, FileBasicInformation, FileDispositionInformation } = FileInformationClass;
/** DELETE, FILE_READ_ATTRIBUTES and SYNCHRONIZE. */
const TO_DELETE = 0x110080;
const STREAM = ":com.apple.quarantine";
const TIME = windowsTime(Date.UTC(2020, 0, 1));
const nameOf = (number: number) => `photo-${number}.jpg`;
const dataOf = (number: number) => Buffer.alloc(20_000, `photo ${number} `);

/** Apple's client takes the responses to a compound all in one message, or each in its own. Any other form fails the call. */
function assertReadable(responses: readonly Response[]): void {
  const isChained = responses.slice(0, -1).map(({ header }) => header.NextCommand !== 0);
  assert.ok(new Set(isChained).size <= 1, `a compound is answered in parts: ${isChained.join()}`);
}

/** The Finder copies two files in each round and deletes one, with the compounds of Apple's SMBClient. */
export function finder({ session, directory }: Setting): Program {
  const pathOf = (number: number) => `${directory}\\${nameOf(number)}`;
  /** After a reconnect it sends a compound again, not as a replay. `ifDone`: what that gets if the first was done. */
  const byPath = async (
    path: string,
    options: CreateOptions,
    middle: readonly Asked[],
    ifDone: number[] = [],
  ) => {
    let wasRepeated = false;
    const responses = await session.compound((isRepeat) => {
      wasRepeated = isRepeat;
      const create: Asked = {
        command: SMB2_CREATE,
        body: createBody(path, { disposition: FILE_OPEN, ...options }),
      };
      return [create, ...[...middle, closeRequest(NO_FILE)].map(related)];
    });
    assertReadable(responses);
    if (wasRepeated && ifDone.includes(responses[0]?.status ?? 0)) return;
    for (const { status, header } of responses) assertSuccess(status, `command ${header.Command} on ${path}`);
  };
  const copy = async (number: number) => {
    const path = pathOf(number);
    await byPath(path, { disposition: FILE_CREATE }, [], [STATUS_OBJECT_NAME_COLLISION]);
    const open = await session.create(path, { disposition: FILE_OPEN, leased: true });
    await session.write(open, 0, dataOf(number));
    await on(session, open, flushRequest);
    await session.close(open);
    await byPath(path + STREAM, { disposition: FILE_OPEN_IF }, [writeRequest(NO_FILE, `mark ${number}`)]);
    await byPath(path, {}, [setInfoRequest(NO_FILE, FileBasicInformation, writtenAt(TIME))]);
    await byPath(path, {}, [queryInfoRequest(NO_FILE, FileAllInformation)]);
  };
  return {
    async round(number) {
      await copy(2 * number);
      await copy(2 * number + 1);
      const remove = setInfoRequest(NO_FILE, FileDispositionInformation, Buffer.of(1));
      await byPath(
        pathOf(2 * number + 1),
        { access: TO_DELETE },
        [remove],
        [STATUS_OBJECT_NAME_NOT_FOUND, STATUS_DELETE_PENDING],
      );
    },
    async verify(rounds, reader) {
      const kept = upTo(rounds).map((round) => 2 * round);
      assert.deepEqual(await namesOf(reader, directory), kept.map(nameOf).sort());
      for (const number of kept) {
        assert.ok((await contentOf(reader, pathOf(number))).equals(dataOf(number)), nameOf(number));
        assert.equal(String(await contentOf(reader, pathOf(number) + STREAM)), `mark ${number}`);
      }
    },
  };
}
