import { type Command, Option } from "commander";
import { action } from "./action.js";
import { addCommand } from "./help.js";

const commands = () => import("../commands/users.js");

interface FileOption {
  readonly users?: string;
}

const file = () => new Option("--users <file>", "work on this users file instead of the cluster's users");

const AFTER = `Users are stored in the cluster, and a change applies to every node. With --users
the commands edit a file, which must be copied to every node. A user in the
cluster overrides one of the same name in the file.`;

/** `users`: who may use the shares over SMB and WebDAV. */
export function addUsers(program: Command): void {
  const users = addCommand(program, "users", {
    group: "Files and users",
    does: "Manage the users of SMB and WebDAV",
    globals: "cluster+output",
    notes: AFTER,
  });
  addCommand(users, "passwd <name>", {
    does: "Create a user or set a password, read from the terminal or standard input",
    examples: ["holdfast users passwd alice"],
  })
    .addOption(file())
    .option("--principal <name>", "principal that owns what this user opens (default: user:NAME)")
    .option("--disable", "disable the user's password and tokens")
    .action(
      action<[string, FileOption & { principal?: string; disable?: boolean }]>(async (context, name, o) =>
        (await commands()).setPassword(context, name, o),
      ),
    );
  addCommand(users, "token <name> <label>", {
    does: "Create and print a WebDAV token for a program or device",
    examples: ["holdfast users token alice phone"],
  })
    .addOption(file())
    .option("--remove", "revoke the token")
    .action(
      action<[string, string, FileOption & { remove?: boolean }]>(async (context, name, label, o) =>
        (await commands()).addToken(context, name, label, o),
      ),
    );
  addCommand(users, "group <name> <group>", {
    does: "Add a user to a local group, which exists as long as it has members",
    examples: ["holdfast users group alice sales"],
  })
    .addOption(file())
    .option("--remove", "remove the user from the group")
    .action(
      action<[string, string, FileOption & { remove?: boolean }]>(async (context, name, group, o) =>
        (await commands()).changeGroup(context, name, group, o),
      ),
    );
  addCommand(users, "sid <name> <sid>", {
    does: 'Set a user\'s SID to one that existing ACLs name; "derived" restores the default',
    examples: ["holdfast users sid alice S-1-5-21-1-2-3-1104"],
  })
    .addOption(file())
    .action(
      action<[string, string, FileOption]>(async (context, name, sid, o) =>
        (await commands()).setSid(context, name, sid, o.users),
      ),
    );
  addCommand(users, "ids <name> <uid:gid>", {
    does: 'Set the uid and primary gid of a user, for shares with modes; "none" removes them',
    examples: ["holdfast users ids alice 2001:2001"],
  })
    .addOption(file())
    .action(
      action<[string, string, FileOption]>(async (context, name, ids, o) =>
        (await commands()).setIds(context, name, ids, o.users),
      ),
    );
  addCommand(users, "gid <group> <gid>", {
    does: 'Set the gid of a local group, for shares with modes; "none" removes it',
    examples: ["holdfast users gid sales 3000"],
  })
    .addOption(file())
    .action(
      action<[string, string, FileOption]>(async (context, group, gid, o) =>
        (await commands()).setGid(context, group, gid, o.users),
      ),
    );
  addCommand(
    users,
    "list",
    {
      does: "List the users and their credentials",
      examples: ["holdfast users list"],
      globals: "query",
    },
    { isDefault: true },
  )
    .addOption(file())
    .action(action<[FileOption]>(async (context, o) => (await commands()).listUsers(context, o.users)));
  addCommand(users, "show <name>", {
    does: "Show a user's uid and groups at each node, and fail if they differ",
    examples: ["holdfast users show alice"],
  }).action(action<[string]>(async (context, name) => (await commands()).showUser(context, name)));
  addCommand(users, "import <file>", {
    does: "Import a users file or an smbpasswd file into the cluster",
    examples: ["holdfast users import smbpasswd"],
  })
    .option("--replace", "overwrite users that already exist")
    .action(
      action<[string, { replace?: boolean }]>(async (context, from, o) =>
        (await commands()).importUsers(context, from, o.replace ?? false),
      ),
    );
  addCommand(users, "remove <name>", {
    does: "Remove a user and close their sessions",
    examples: ["holdfast users remove alice"],
    notes:
      "It first names the NFS exports and shares that depend on the user. If there are any, it asks at a terminal.",
  })
    .addOption(file())
    .option("--yes", "do not ask for confirmation")
    .action(
      action<[string, FileOption & { yes?: boolean }]>(async (context, name, o) =>
        (await commands()).removeUser(context, name, o),
      ),
    );
}
