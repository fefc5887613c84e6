import { type Command, Option } from "commander";
import { action } from "./action.js";

const commands = () => import("../commands/users.js");

interface FileOption {
  readonly users?: string;
}

const file = () => new Option("--users <file>", "a users file, in place of the cluster's users");

const AFTER = `
Users are kept in the cluster, and a change is in force at every node. With
--users the commands work on a file, which belongs on every node. A user of the
cluster hides one of the same name in the file.`;

/** `users`: who may use the shares over SMB and WebDAV. */
export function addUsers(program: Command): void {
  const users = program
    .command("users")
    .description("people who use shares over SMB and WebDAV")
    .addHelpText("after", AFTER);
  users
    .command("passwd <name>")
    .description("give somebody a new password, asked for twice or read from standard input; makes new users")
    .addOption(file())
    .option("--principal <name>", "who owns what this person opens (default: user:NAME)")
    .option("--disable", "no password and no token lets this person in any more")
    .action(
      action<[string, FileOption & { principal?: string; disable?: boolean }]>(async (context, name, o) =>
        (await commands()).setPassword(context, name, o),
      ),
    );
  users
    .command("token <name> <label>")
    .description("print a new token for a program or a phone: a password of its own, for WebDAV")
    .addOption(file())
    .option("--remove", "withdraw it")
    .action(
      action<[string, string, FileOption & { remove?: boolean }]>(async (context, name, label, o) =>
        (await commands()).addToken(context, name, label, o),
      ),
    );
  users
    .command("list")
    .description("who there is, and by what they log in")
    .addOption(file())
    .action(action<[FileOption]>(async (context, o) => (await commands()).listUsers(context, o.users)));
  users
    .command("import <file>")
    .description("copy the users of a users file or an smbpasswd file into the cluster")
    .option("--replace", "also those that the cluster has already")
    .action(
      action<[string, { replace?: boolean }]>(async (context, from, o) =>
        (await commands()).importUsers(context, from, o.replace ?? false),
      ),
    );
  users
    .command("remove <name>")
    .description("remove somebody, and end what they have open")
    .addOption(file())
    .action(
      action<[string, FileOption]>(async (context, name, o) =>
        (await commands()).removeUser(context, name, o.users),
      ),
    );
}
