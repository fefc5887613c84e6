import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { OPEN_TO_OTHERS, usersText } from "../../auth/users/read-file.js";
import { parseUsers } from "../../auth/users/users-file.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";

/**
 * Gives a users file the text that `edit` makes of its present one, whole or not at all. The new one lies beside it meanwhile,
 * where it also tells a second command that the file is being changed.
 */
export function editUsersFile(
  file: string,
  edit: (text: string) => string,
  { mayMake = false }: { readonly mayMake?: boolean } = {},
): void {
  const there = existsSync(file);
  if (!there && !mayMake)
    throw usageError(
      `users file ${file} does not exist`,
      `holdfast users passwd NAME --users ${quoted(file)}`,
    );
  // What a link leads to is changed, not the link.
  const target = there ? realpathSync(file) : file;
  const fresh = `${target}.new`;
  const descriptor = create(fresh, file);
  try {
    const text = edit(there ? usersText(readFileSync(target)) : HEAD);
    parseUsers(text);
    // Unlike one write(2), this writes everything or throws.
    writeFileSync(descriptor, text);
    if (there) keepOwnerAndMode(target, descriptor);
    fsyncSync(descriptor);
    renameSync(fresh, target);
  } catch (error) {
    rmSync(fresh, { force: true });
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new HoldfastError(ErrorCode.STORAGE_FAILED, `users file ${file} is unchanged: ${error.message}`, {
      next: "check the free space there, and run the command as root or as the file's owner",
    });
  } finally {
    closeSync(descriptor);
  }
  // Otherwise a power failure could bring a removed user back.
  const directory = openSync(dirname(target), "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

const HEAD = `# Users of SMB and WebDAV: name:NT hash or *:password hash or *[:principal]
# These hashes are equivalent to passwords. Written by holdfast users; keep it the same on every node.
`;

function create(fresh: string, file: string): number {
  try {
    return openSync(fresh, "wx", 0o600);
  } catch (thrown) {
    const error = thrown as NodeJS.ErrnoException;
    if (error.code === "EEXIST")
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `another command is changing ${file}`, {
        next: `try again; if none runs, remove ${fresh}`,
      });
    throw usageError(
      `users file ${file} cannot be written: ${error.message}`,
      "name a file in an existing directory that you can write to",
    );
  }
}

/** The node reads it as its own user or through its group, whichever user gives a password. It rejects a file that is open to others. */
function keepOwnerAndMode(from: string, descriptor: number): void {
  const { uid, gid, mode } = statSync(from);
  const mine = fstatSync(descriptor);
  if (mine.uid !== uid || mine.gid !== gid) fchownSync(descriptor, uid, gid);
  fchmodSync(descriptor, mode & 0o777 & ~OPEN_TO_OTHERS);
}
