/** What the dialogs show before a file is deleted or replaced. */
import type { Session } from "../client/index.js";
import { versionOf } from "../wire/file-version.js";
import { num, size } from "../wire/format.js";
import type { Draft } from "./confirmation.js";
import type { Plan } from "./picture.js";

export async function deletePlan(session: Session, path: string): Promise<Draft<Plan>> {
  const { isDirectory, ...found } = await look(session, path);
  const effect = isDirectory ? "Only an empty directory can be deleted." : "This cannot be undone.";
  return {
    ...found,
    title: `Delete ${path}?`,
    facts: [...found.facts, ["Note", effect]],
    button: "Delete",
    done: `${path} is deleted.`,
  };
}

export async function replacePlan(session: Session, path: string): Promise<Draft<Plan>> {
  const { isDirectory, ...found } = await look(session, path);
  return {
    ...found,
    title: `Replace ${path}?`,
    blockers: isDirectory ? [`${path} is a directory, which no file can replace`] : [],
    button: "Replace",
    done: `${path} is replaced.`,
  };
}

async function look(session: Session, path: string) {
  const info = await session.stat(path);
  const isDirectory = info.directory === true;
  const facts: Plan["facts"] = isDirectory ? [] : [["Size", size(num(info.size))]];
  return { isDirectory, facts, state: `${path} ${isDirectory ? "directory" : versionOf(info)}` };
}
