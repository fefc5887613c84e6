/** The nodes reject a share in the words of the command line. The form has fields of its own, and no shell. */
import { HoldfastError } from "../wire/errors.js";

/** Of the form's controls. The page marks the one with whose label an error begins. */
export const LABELS: Readonly<Record<string, string>> = {
  name: "Name",
  path: "Directory",
  users: "Users",
  writers: "Writers",
  networks: "Networks",
  nfs: "NFS exports",
  acls: "Windows ACLs",
  modes: "POSIX modes",
  newFileMode: "Mode of new files",
  snapshots: "Snapshots",
  streams: "Named streams",
  encrypt: "Require encryption",
  hidden: "Hide from lists",
};
export const OTHER_SETTINGS = "Other settings";

/** `settings`: those that the form has sent. */
export function inFormWords(thrown: unknown, settings: Readonly<Record<string, unknown>>): HoldfastError {
  const { code, message, extras } = HoldfastError.from(thrown);
  const told = (
    text: string,
    next = extras.next?.replace(/(with )?--set (.*)/, `$2 under ${OTHER_SETTINGS}`),
  ) => new HoldfastError(code, text, next === undefined ? {} : { next });
  const reason = message
    .replace(/^share [^:]*: (configuration: (shares: [^:]*: )?)?/, "")
    .replace(/^nfs(?= cannot)/, "NFS exports")
    .replace(/^modes cannot be used with acls/, "POSIX modes cannot be used with Windows ACLs");
  if (/^the NFS export to \S+ has no account/.test(reason))
    return told("NFS exports by uid need POSIX modes", "turn those on, or choose an account");
  if (/^share [^:]* exists already$/.test(message)) return told(`Name: ${message}`, "choose another");
  if (/^share [^:]* has open files/.test(message))
    return told(
      message,
      "close them under Open files, or change both its Users and its Writers to empty lists, which closes them all",
    );
  if (isMissing(thrown)) return told(`Directory: ${reason}`, "correct it, or have it created");
  if (reason.startsWith("/")) return told(`Directory: ${reason}`);
  if (reason.endsWith("but not among its users")) return told(`Writers: ${reason}`, "add it to Users");
  if (Object.values(LABELS).some((label) => reason.startsWith(label)))
    return told(reason, reason.includes(" cannot be used with ") ? "remove one of the two" : "correct it");
  const names = (field: string) =>
    [settings[field]].flat().some((entry) => reason.startsWith(`${String(entry)} `));
  const list = ["writers", "users"].find(names);
  if (list !== undefined) return told(`${LABELS[list]}: ${reason}`);
  const isOther = Object.keys(settings).some(
    (field) => !Object.hasOwn(LABELS, field) && reason.includes(field),
  );
  return told(isOther ? `${OTHER_SETTINGS}: ${reason}` : message);
}

/** Whether a node has not found the directory of a new share. */
export function isMissing(error: unknown): boolean {
  return HoldfastError.from(error).extras.errno === "ENOENT";
}
