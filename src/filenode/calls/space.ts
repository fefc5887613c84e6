import { ABSENT } from "../../vfs/names.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { isInSnapshot, parentOf } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { resolve, resolveShare } from "../resolve.js";
import type { Call, Reply } from "./call.js";

const UNREACHABLE = new Set([...ABSENT, ErrorCode.ACCESS_DENIED, ErrorCode.OBJECT_NAME_INVALID]);

/** Size and free space at a place in a share. One that is gone, or closed to the caller, has those of the share's root. */
export async function spaceCall(core: NodeCore, call: Call, request: v1.ISpaceRequest): Promise<Reply> {
  const share = request.share ?? "";
  const vfs = resolveShare(core, core.identityOf(call.session), share, "read");
  const spaceAt = (directory: string) =>
    core.options.reportedSizes?.get(share)?.spaceOf(vfs, directory) ?? vfs.space(directory);
  const space = await directoryOf(core, call, request)
    .then((directory) => spaceAt(isInSnapshot(directory) ? "" : directory))
    .catch((error: unknown) => {
      if (!UNREACHABLE.has(HoldfastError.from(error).code)) throw error;
      return spaceAt("");
    });
  return { space };
}

async function directoryOf(core: NodeCore, call: Call, request: v1.ISpaceRequest): Promise<string> {
  if (!request.path) return "";
  const wanted = { use: "read", access: access.readAttributes, allowsRoot: true } as const;
  const { path, stat, rights } = await resolve(core, call, request, wanted);
  if (stat === null || (rights & access.readAttributes) === 0) return "";
  return stat.directory ? path : parentOf(path);
}
