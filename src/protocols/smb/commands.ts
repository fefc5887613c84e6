import { acknowledge } from "./breaks.js";
import { create } from "./create.js";
import { queryDirectory } from "./folders.js";
import { Command } from "./header.js";
import { close, flush, read, write } from "./io.js";
import { ioctl } from "./ioctl.js";
import { lock } from "./locks.js";
import { logoff, sessionSetup } from "./logon.js";
import { negotiate } from "./negotiate.js";
import { changeNotify } from "./notify.js";
import { queryInfo } from "./query-info.js";
import type { Handler } from "./request.js";
import { setInfo } from "./set-info.js";
import { emptyBody, treeConnect, treeDisconnect } from "./trees.js";

/** What answers each command. A cancel is no request, and ends one where the requests are. */
const handlers: Readonly<Record<Exclude<Command, typeof Command.CANCEL>, Handler>> = {
  [Command.NEGOTIATE]: negotiate,
  [Command.SESSION_SETUP]: sessionSetup,
  [Command.LOGOFF]: logoff,
  [Command.TREE_CONNECT]: treeConnect,
  [Command.TREE_DISCONNECT]: treeDisconnect,
  [Command.CREATE]: create,
  [Command.CLOSE]: close,
  [Command.FLUSH]: flush,
  [Command.READ]: read,
  [Command.WRITE]: write,
  [Command.LOCK]: lock,
  [Command.IOCTL]: ioctl,
  [Command.ECHO]: ({ connection }) => {
    for (const session of connection.sessions.values()) session.noteEcho();
    return emptyBody.write({});
  },
  [Command.QUERY_DIRECTORY]: queryDirectory,
  [Command.CHANGE_NOTIFY]: changeNotify,
  [Command.QUERY_INFO]: queryInfo,
  [Command.SET_INFO]: setInfo,
  [Command.OPLOCK_BREAK]: acknowledge,
};

/** Undefined for a number that no command has. */
export function handlerOf(command: number): Handler | undefined {
  return (handlers as Readonly<Record<number, Handler | undefined>>)[command];
}
