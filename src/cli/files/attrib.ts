import type { Session } from "../../client/index.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import type { Column } from "../output.js";
import { printListing } from "../output.js";
import { type FileRow, toRow } from "./rows.js";
import { remote, withSession } from "./session.js";

/** What `files attrib` is asked to set; neither: it only shows. */
export interface AttributeOptions {
  readonly readOnly?: boolean;
  readonly writable?: boolean;
}

const SHOWN: readonly Column<FileRow>[] = [
  { title: "READ-ONLY", show: (row) => (row.readOnly ? "yes" : "no") },
  { title: "NAME", show: (row) => row.name },
];

/** `holdfast files attrib share:/path [--read-only|--writable]`. */
export async function attrib(context: CliContext, file: string, options: AttributeOptions): Promise<number> {
  if (options.readOnly === true && options.writable === true)
    throw usageError("--read-only and --writable are mutually exclusive", "give one of them");
  return withSession(context, async (session) => {
    await set(session, remote(file), options);
    const row = toRow(await session.stat(file), file);
    printListing(context, { kind: "FileAttributes", columns: SHOWN, rows: [row] });
    return EXIT.ok;
  });
}

async function set(session: Session, file: string, { readOnly, writable }: AttributeOptions): Promise<void> {
  if (readOnly === true || writable === true)
    await session.setAttributes(file, { readOnly: readOnly === true });
}
