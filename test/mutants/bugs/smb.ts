import type { Bugs } from "../bug.js";

/** Known bugs of the way in for SMB. */
export const SMB_BUGS = {
  smbHandleNotPersistent: {
    rule: "A7",
    breaks: "a handle that was to outlive its node is asked for as one that ends with it",
    patches: [
      ["protocols/smb/commands/create.js", "durable.persistent && supportsPersistentHandles", "false"],
    ],
  },
} as const satisfies Bugs;
