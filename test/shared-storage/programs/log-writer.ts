import assert from "node:assert/strict";
import type { Open } from "../main-job/smb-session.js";
import { contentOf, endOfFile, type Program, type Setting, upTo } from "./program.js";

/** FILE_GENERIC_WRITE without FILE_WRITE_DATA, as libuv opens with O_APPEND. */
const APPEND_ONLY = 0x120114;
const lineOf = (number: number) => `line ${number}\n`;

/** Appends to one log that it keeps open, and to one that it opens for each line. */
export async function logWriter({ session, directory }: Setting): Promise<Program> {
  const [kept, reopened] = [`${directory}\\kept.log`, `${directory}\\reopened.log`];
  const open = (name: string) => session.create(name, { access: APPEND_ONLY, leased: true });
  // SMB has no append: the client writes at the end that it knows, and replays that offset.
  const append = async (log: Open, line: string) =>
    session.write(log, await endOfFile(session, log), Buffer.from(line));
  const log = await open(kept);
  return {
    async round(number) {
      await append(log, lineOf(number));
      const again = await open(reopened);
      await append(again, lineOf(number));
      await session.close(again);
    },
    async verify(rounds, reader) {
      await session.close(log);
      for (const name of [kept, reopened])
        assert.equal(String(await contentOf(reader, name)), upTo(rounds).map(lineOf).join(""), name);
    },
  };
}
