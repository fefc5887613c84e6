import { lockPath, parseLockName } from "../../wire/named-locks.js";
import { usageError } from "../context.js";

/** The name of a lock as the library takes it. */
export function lockTarget(name: string, share: string | undefined): string {
  if (parseLockName(name)?.name !== name || share === undefined) return name;
  if (name.includes("/"))
    throw usageError(`with --share, ${name} is not a valid lock name`, "omit the slashes, or omit --share");
  return `${share}:/${lockPath(name)}`;
}
