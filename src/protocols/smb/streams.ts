/** How SMB names streams and previous versions, which the file node knows as paths (wire/paths.ts). */
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { baseName, fileOfStream, isInSnapshot, streamsDirectory } from "../../wire/paths.js";
import { fileInformation } from "./file-information.js";
import type { Open } from "./model.js";
import { wirePath } from "./names.js";
import type { Request } from "./request.js";
import { SmbError } from "./wire/errors.js";
import { FILE_STREAM_INFORMATION } from "./wire/fscc.js";
import { chained, utf16 } from "./wire/layout.js";
import { STATUS_OBJECT_NAME_INVALID } from "./wire/status.js";

/** `FILE`, `FILE:STREAM`, `FILE:STREAM:$DATA` or `FILE::$DATA` (MS-FSCC 2.1.5). */
const WITH_STREAM = /^([^:]*):(?:([^:\\/\0]+)(?::\$DATA)?|:\$DATA)$/is;

/** A name without its stream, and the stream's; "" is the unnamed one. Throws for other types than $DATA. */
export function splitStream(name: string): { readonly file: string; readonly stream: string } {
  if (!name.includes(":")) return { file: name, stream: "" };
  const [, file, stream = ""] = WITH_STREAM.exec(name) ?? [];
  if (file === undefined) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  return { file, stream };
}

/** `DIRECTORY::$INDEX_ALLOCATION` and `DIRECTORY:$I30:$INDEX_ALLOCATION` name the directory itself (MS-FSA 2.1.5.1). */
const INDEX = /:(?:\$I30)?:\$INDEX_ALLOCATION(?=\\|$)/gi;

export function withoutIndexStreams(name: string): string {
  return name.replace(INDEX, "");
}

export function streamPath(file: string, stream: string): string {
  return stream === "" ? file : `${streamsDirectory(file)}/${stream}`;
}

/** What a client calls the file or stream at a path of the file node. */
export function clientNameOf(path: string): string {
  const live = isInSnapshot(path) ? path.split("/").slice(2).join("/") : path;
  const file = fileOfStream(live);
  return file === null ? wirePath(live) : `${wirePath(file)}:${baseName(live)}`;
}

/** FileStreamInformation (MS-FSCC 2.4.47). A file has the unnamed stream, a directory only named ones. */
export async function streamInformation(request: Request, open: Open, info: v1.IFileInfo): Promise<Buffer> {
  const share = open.tree.share?.name ?? "";
  const path = fileOfStream(info.path ?? "");
  const file = path === null ? info : ((await request.call({ stat: { share, path } })).stat?.info ?? {});
  const named = open.pipe === null && request.connection.server.node.featuresOf(share).streams;
  const list = { handle: open.handle, streams: true, limit: limits.streamsPerFileMax };
  const streams = named ? ((await request.call({ list })).list?.entries ?? []) : [];
  return chained([...(file.directory ? [] : [{ ...file, name: "" }]), ...streams].map(streamEntry));
}

function streamEntry(stream: v1.IFileInfo): Buffer {
  const name = utf16(`:${stream.name}:$DATA`);
  const { EndOfFile, AllocationSize } = fileInformation(stream);
  const entry = {
    StreamNameLength: name.length,
    StreamSize: EndOfFile,
    StreamAllocationSize: AllocationSize,
  };
  return Buffer.concat([FILE_STREAM_INFORMATION.write(entry), name]);
}

/** The path for a rename to `:STREAM` (MS-FSA 2.1.5.15.12.1). The unnamed stream can be neither its source nor its target. */
export async function renamedStream(request: Request, open: Open, name: string): Promise<string> {
  const { stream } = splitStream(name);
  const file = fileOfStream((await request.info(open)).path ?? "");
  if (file === null || stream === "") throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  return streamPath(file, stream);
}
