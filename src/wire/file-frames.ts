import type { Writer } from "../gen/protobufjs/minimal.js";
import { v1 } from "./index.js";
import { withHead } from "./piece.js";

/**
 * How the frames of a session become bytes. protobufjs copies data four times on its way, as its buffer grows and moves; here
 * everything else of a frame is encoded alone, and stands before the data: fields may stand in any order.
 */
export const fileRequests = {
  encode: (message: v1.IFileRequest) => ({ finish: () => requestBytes(message) }),
  decode: (bytes: Parameters<typeof v1.FileRequest.decode>[0]) => v1.FileRequest.decode(bytes),
};

export const fileResponses = {
  encode: (message: v1.IFileResponse) => ({ finish: () => responseBytes(message) }),
  decode: (bytes: Parameters<typeof v1.FileResponse.decode>[0]) => v1.FileResponse.decode(bytes),
};

/** Less than this is as quick in one go. */
const LARGE = 4_096;

/** Numbers of the fields, as in files.proto. */
const FIELDS = {
  write: 15,
  writeData: 4,
  stage: 31,
  stageData: 6,
  put: 32,
  putContent: 11,
  read: 13,
  readData: 1,
  fetched: 22,
  fetchedContent: 3,
} as const;

function requestBytes(message: v1.IFileRequest): Uint8Array {
  const { write, stage, put } = message;
  if (write?.data && write.data.length >= LARGE)
    return joined(
      v1.FileRequest.encode({ ...message, write: null }),
      FIELDS.write,
      v1.WriteRequest.encode({ ...write, data: null }),
      FIELDS.writeData,
      write.data,
    );
  if (stage?.data && stage.data.length >= LARGE)
    return joined(
      v1.FileRequest.encode({ ...message, stage: null }),
      FIELDS.stage,
      v1.StageRequest.encode({ ...stage, data: null }),
      FIELDS.stageData,
      stage.data,
    );
  if (put?.content && put.content.length >= LARGE)
    return joined(
      v1.FileRequest.encode({ ...message, put: null }),
      FIELDS.put,
      v1.PutRequest.encode({ ...put, content: null }),
      FIELDS.putContent,
      put.content,
    );
  return v1.FileRequest.encode(message).finish(true);
}

function responseBytes(message: v1.IFileResponse): Uint8Array {
  const { read, fetched } = message;
  if (read?.data && read.data.length >= LARGE)
    return joined(
      v1.FileResponse.encode({ ...message, read: null }),
      FIELDS.read,
      v1.ReadReply.encode({ ...read, data: null }),
      FIELDS.readData,
      read.data,
    );
  if (fetched?.content && fetched.content.length >= LARGE)
    return joined(
      v1.FileResponse.encode({ ...message, fetched: null }),
      FIELDS.fetched,
      v1.FetchReply.encode({ ...fetched, content: null }),
      FIELDS.fetchedContent,
      fetched.content,
    );
  return v1.FileResponse.encode(message).finish(true);
}

/** `outer` with the message `inner` as its field `field`, which has `data` as its field `dataField`. */
function joined(outer: Writer, field: number, inner: Writer, dataField: number, data: Uint8Array): Buffer {
  const head = inner.uint32(tag(dataField)).uint32(data.length).finish(true);
  const frame = outer
    .uint32(tag(field))
    .uint32(head.length + data.length)
    .finish(true);
  return withHead([frame, head], data);
}

/** Of a field with a length. */
function tag(field: number): number {
  return (field << 3) | 2;
}
