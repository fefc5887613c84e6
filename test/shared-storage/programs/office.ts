import assert from "node:assert/strict";
import {
  FILE_CREATE,
  FILE_DELETE_ON_CLOSE,
  FILE_OPEN,
  FILE_SHARE_READ,
} from "../../../src/protocols/smb/wire/create.js";
import { MAY_DELETE, renameRequest } from "../../protocols/smb/requests.js";
import { contentOf, flushRequest, namesOf, on, type Program, setInfo, type Setting } from "./program.js";

const DOCUMENT = "report.docx";
const versionOf = (number: number) => Buffer.alloc(20_000, `version ${number} `);

/** Word's save: write a temporary file, rename the document away, rename the new one to its name, and delete the old one. */
export async function officeSave({ session, directory }: Setting): Promise<Program> {
  const pathOf = (name: string) => `${directory}\\${name}`;
  const open = (name: string, disposition: number, options = 0) =>
    session.create(pathOf(name), {
      access: MAY_DELETE,
      sharing: FILE_SHARE_READ,
      disposition,
      options,
      leased: true,
    });
  const writeNew = async (name: string, content: Buffer) => {
    const file = await open(name, FILE_CREATE);
    await session.write(file, 0, content);
    await on(session, file, flushRequest);
    await session.close(file);
  };
  const rename = async (from: string, to: string) => {
    const file = await open(from, FILE_OPEN);
    await on(session, file, (id) => renameRequest(id, pathOf(to)));
    file.name = pathOf(to);
    await session.close(file);
  };
  await writeNew(DOCUMENT, versionOf(0));
  const ownerFile = await open(`~$${DOCUMENT}`, FILE_CREATE, FILE_DELETE_ON_CLOSE);
  await session.write(ownerFile, 0, Buffer.from("anna"));
  return {
    async round(number) {
      const [fresh, backup] = [`~WRD${number}.tmp`, `~WRL${number}.tmp`];
      assert.ok((await contentOf(session, pathOf(DOCUMENT))).equals(versionOf(number)));
      await writeNew(fresh, versionOf(number + 1));
      await rename(DOCUMENT, backup);
      await rename(fresh, DOCUMENT);
      const old = await open(backup, FILE_OPEN);
      await setInfo(session, old, "FileDispositionInformation", Buffer.of(1));
      await session.close(old);
    },
    async verify(rounds, reader) {
      assert.deepEqual(await namesOf(reader, directory), [DOCUMENT, `~$${DOCUMENT}`]);
      await session.close(ownerFile);
      assert.deepEqual(await namesOf(reader, directory), [DOCUMENT]);
      assert.ok((await contentOf(reader, pathOf(DOCUMENT))).equals(versionOf(rounds)));
    },
  };
}
