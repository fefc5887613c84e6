import type { v1 } from "../../wire/index.js";
import { shareKey } from "../../wire/share-key.js";
import type { NodeCore } from "../core.js";

/** The requests that name a share. */
const NAMING = [
  "open",
  "stat",
  "list",
  "rename",
  "remove",
  "makeDirectory",
  "stage",
  "put",
  "fetch",
  "space",
  "resolve",
  "link",
  "symlink",
  "mknod",
  "setAttributes",
  "setInfo",
  "locate",
  "testLock",
] as const;

/** The request with its share named as it is configured: clients may write that in any case and Unicode form. */
export function withConfiguredShare({ options }: NodeCore, request: v1.IFileRequest): v1.IFileRequest {
  const kind = NAMING.find((each) => request[each]);
  const asked = kind && request[kind]?.share;
  if (!kind || !asked || options.shares.has(asked)) return request;
  const key = shareKey(asked);
  const share = [...options.shares.keys()].find((name) => shareKey(name) === key);
  return share === undefined ? request : { ...request, [kind]: { ...request[kind], share } };
}
