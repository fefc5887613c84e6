import { Attribute } from "../../wire/attributes.js";
import type { v1 } from "../../client/index.js";
import { num, time } from "../../wire/format.js";
import type { Column } from "../output.js";

/** Only POSIX sessions are shown these. */
const SPECIAL_TYPES = ["symlink", "fifo", "socket"] as const;

/** A file as lists and documents show it. */
export interface FileRow {
  name: string;
  type: "file" | "directory" | (typeof SPECIAL_TYPES)[number];
  size: number;
  modified: string | null;
  created: string | null;
  readOnly: boolean;
  fileId: string;
}

/** What lists of files show. */
export const COLUMNS: readonly Column<FileRow>[] = [
  { title: "TYPE", show: (row) => row.type },
  { title: "SIZE", right: true, show: (row) => (row.type === "directory" ? "-" : String(row.size)) },
  { title: "MODIFIED", show: (row) => row.modified ?? "" },
  { title: "NAME", show: (row) => row.name },
  { title: "CREATED", wide: true, show: (row) => row.created ?? "" },
  { title: "READ-ONLY", wide: true, show: (row) => (row.readOnly ? "yes" : "no") },
  { title: "FILE ID", wide: true, show: (row) => row.fileId },
];

/** A file for a list; `name` where its own is not enough. */
export function toRow(info: v1.IFileInfo, name = info.name ?? ""): FileRow {
  return {
    name,
    type:
      info.directory === true ? "directory" : (SPECIAL_TYPES.find((type) => info.posix?.[type]) ?? "file"),
    size: num(info.size),
    modified: time(num(info.modifiedMs) - num(info.beforeEpochMs)),
    created: time(num(info.createdMs) - num(info.createdBeforeEpochMs)),
    readOnly: ((info.attributes ?? 0) & Attribute.READ_ONLY) !== 0,
    fileId: info.fileId ?? "",
  };
}
