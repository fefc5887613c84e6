import { limits } from "../../../wire/limits.js";
import type { Open } from "../model.js";
import type { Body, Request } from "../request.js";
import { aclModeOf } from "../security.js";
import { Watch, type WatchOptions } from "../watch.js";
import { FILE_LIST_DIRECTORY } from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import { ChangeNotifyRequest, outputResponse, SMB2_WATCH_TREE } from "../wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_CANCELLED,
  STATUS_DELETE_PENDING,
  STATUS_INVALID_PARAMETER,
  STATUS_NOTIFY_ENUM_DIR,
} from "../wire/status.js";
import { admitFlags, FLAGS } from "../support.js";

/** SMB2_CHANGE_NOTIFY (MS-SMB2 3.3.5.19). */
export async function changeNotify(request: Request): Promise<Body> {
  const { Flags, OutputBufferLength, FileId, CompletionFilter } = ChangeNotifyRequest.read(request.body);
  request.verifyCreditCharge(OutputBufferLength);
  const open = request.file(FileId);
  if (!open.directory || OutputBufferLength > limits.pieceBytesMax)
    throw new SmbError(STATUS_INVALID_PARAMETER);
  if ((open.grantedAccess & FILE_LIST_DIRECTORY) === 0) throw new SmbError(STATUS_ACCESS_DENIED);
  request.goAsync();
  // The first request on an open sets the options for all later ones.
  open.watch ??= startWatch(request, open, {
    filter: CompletionFilter,
    bufferBytes: OutputBufferLength,
    watchTree: (admitFlags(FLAGS.changeNotify, Flags) & SMB2_WATCH_TREE) !== 0,
    aclMode: aclModeOf(request),
  });
  const result = await open.watch.next(OutputBufferLength, request);
  // In a graceful close: the client misses the changes until it has reconnected.
  const isClosing = result.status === STATUS_CANCELLED && !request.connection.isReading;
  const status = isClosing ? STATUS_NOTIFY_ENUM_DIR : result.status;
  if (status === STATUS_CANCELLED || status === STATUS_DELETE_PENDING) throw new SmbError(status);
  request.status = status;
  return outputResponse(result.data);
}

function startWatch(request: Request, open: Open, options: WatchOptions): Watch {
  const watch = new Watch(open.tree.share?.name ?? "", options);
  watch.unsubscribe = request.connection.server.node.onChange(
    (change) => watch.onChange(change),
    () => watch.scope(),
  );
  // If this fails, so do the client's other requests on the handle.
  request.info(open).then(
    ({ path }) => watch.setPath(path ?? ""),
    () => {},
  );
  return watch;
}
