import { type Command, Option } from "commander";
import type { RestoreOptions } from "../../admin/tree/restore.js";
import type { AclOptions } from "../files/acl.js";
import { action } from "./action.js";
import { addCommand } from "./help.js";

const commands = () => import("../commands/files.js");
const asOperator = () => import("../files/as-operator.js");

/** `files` and what it does with them. */
export function addFiles(program: Command): void {
  const files = addCommand(program, "files", {
    group: "Files and users",
    does: "List, copy and manage the files of a share, named share:/path",
    globals: "cluster+output",
  });
  addCommand(files, "ls [directory]", {
    does: "List a directory, or the shares",
    examples: ["holdfast files ls demo:/"],
  })
    .option("-l, --long", "show modes and owners; for operators")
    .action(
      action<[string | undefined, { long?: boolean }]>(async (context, directory, o) =>
        o.long && directory !== undefined
          ? (await asOperator()).listLong(context, directory)
          : (await commands()).ls(context, directory),
      ),
    );
  addCommand(files, "put <local> <target>", {
    does: "Copy a local file (or - for stdin) into a share",
    examples: ["holdfast files put report.pdf demo:/", "holdfast files put -r photos demo:/photos"],
  })
    .option("-r, --recursive", "copy a directory tree; existing files are kept")
    .action(
      action<[string, string, { recursive?: boolean }]>(async (context, local, target, o) =>
        o.recursive === true
          ? (await import("../files/tree.js")).putTree(context, local, target)
          : (await import("../files/put.js")).put(context, local, target),
      ),
    );
  addCommand(files, "get <source> [local]", {
    does: "Copy a file out of a share",
    examples: ["holdfast files get demo:/report.pdf"],
  })
    .option("-r, --recursive", "copy a directory tree; existing files are kept")
    .action(
      action<[string, string | undefined, { recursive?: boolean }]>(async (context, source, local, o) =>
        o.recursive === true
          ? (await import("../files/tree.js")).getTree(context, source, local ?? ".")
          : (await import("../files/get.js")).get(context, source, local ?? "."),
      ),
    );
  addCommand(files, "cat <file>", {
    does: "Print a file",
    examples: ["holdfast files cat demo:/notes.txt"],
    globals: "cluster",
  }).action(action<[string]>(async (context, file) => (await commands()).cat(context, file)));
  addCommand(files, "stat <file>", {
    does: "Show the metadata of a file or directory",
    examples: ["holdfast files stat demo:/report.pdf"],
  }).action(action<[string]>(async (context, file) => (await commands()).stat(context, file)));
  addCommand(files, "rm <file>", {
    does: "Remove a file",
    examples: ["holdfast files rm demo:/report.pdf"],
    globals: "cluster",
  })
    .option("-d, --directory", "remove an empty directory")
    .option("--as-operator", "whatever its permissions")
    .action(
      action<[string, { directory?: boolean; asOperator?: boolean }]>(async (context, file, o) =>
        (await commands()).remove(context, file, o.directory ?? false, o.asOperator),
      ),
    );
  addCommand(files, "mv <from> <to>", {
    does: "Rename a file or directory within a share",
    examples: ["holdfast files mv demo:/draft.txt demo:/final.txt"],
    globals: "cluster",
  })
    .option("--replace", "replace an existing target")
    .option("--as-operator", "whatever its permissions")
    .action(
      action<[string, string, { replace?: boolean; asOperator?: boolean }]>(async (context, a, b, o) =>
        (await commands()).move(context, a, b, o.replace ?? false, o.asOperator),
      ),
    );
  addCommand(files, "attrib <file>", {
    does: "Show or set a file's read-only attribute",
    examples: ["holdfast files attrib demo:/final.txt --read-only"],
  })
    .option("--read-only", "forbid writing, replacing and removing")
    .option("--writable", "clear the read-only attribute")
    .action(
      action<[string, { readOnly?: boolean; writable?: boolean }]>(async (context, file, o) =>
        (await import("../files/attrib.js")).attrib(context, file, o),
      ),
    );
  addAcl(files);
  addCommand(files, "mkdir <directory>", {
    does: "Create a directory",
    examples: ["holdfast files mkdir demo:/photos"],
    globals: "cluster",
  })
    .option("--owner <user[:group]>", "its owner; for operators")
    .option("--mode <mode>", "its mode, 700 with --owner; for operators")
    .action(
      action<[string, { owner?: string; mode?: string }]>(async (context, directory, o) =>
        (o.owner ?? o.mode) === undefined
          ? (await commands()).mkdir(context, directory)
          : (await asOperator()).mkdirOwned(context, directory, o),
      ),
    );
  addForOperators(files);
}

function addForOperators(files: Command): void {
  const change = (name: string, what: string, example: string) =>
    addCommand(files, `${name} <${what}> <file>`, {
      does: `Change a file's ${what}; for operators`,
      examples: [`holdfast files ${name} -R ${example} home:/anna`],
    }).option("-R, --recursive", "also everything in a directory");
  change("chown", "owner", "anna:staff")
    .option("--links", "also users' symbolic links, which lend the owner's rights")
    .action(
      action<[string, string, { recursive?: boolean; links?: boolean }]>(async (context, owner, file, o) =>
        (await asOperator()).chown(context, owner, file, o.recursive ?? false, o.links),
      ),
    );
  change("chmod", "mode", "u=rwX,go=").action(
    action<[string, string, { recursive?: boolean }]>(async (context, mode, file, o) =>
      (await asOperator()).chmod(context, mode, file, o.recursive ?? false),
    ),
  );
  addCommand(files, "restore <file>", {
    does: "Copy files back from a snapshot; for operators",
    examples: ["holdfast files restore home:/anna/thesis"],
  })
    .option("--snapshot <name>", "as @GMT-… or the storage names it; default: the newest")
    .option("--as <name>", "another name in its directory")
    .option("--replace", "replace files that exist")
    .option("--force", "restore the old permissions, even if users gain access")
    .action(
      action<[string, RestoreOptions]>(async (context, file, o) =>
        (await asOperator()).restoreFile(context, file, o),
      ),
    );
}

function addAcl(files: Command): void {
  const repeated = (value: string, earlier: string[] = []) => [...earlier, value];
  addCommand(files, "acl <file>", {
    does: "Show or change the owner and ACL of a file or directory",
    examples: [
      "holdfast files acl office:/plans",
      "holdfast files acl office:/plans --inherit off --allow group:sales=modify",
    ],
    notes:
      "Rights: full, modify, read, write, or a mask such as 0x120089. The change of a\ndirectory is passed on to everything that inherits from it.",
  })
    .option("--allow <account=rights>", "allow; may be repeated", repeated)
    .option("--deny <account=rights>", "deny; may be repeated", repeated)
    .option("--remove <account>", "remove its entries; may be repeated", repeated)
    .option("--this-only", "the new entries are not inherited")
    .addOption(new Option("--inherit <state>", "off drops inherited entries").choices(["on", "off"]))
    .option("--owner <account>", "change the owner")
    .action(
      action<[string, AclOptions]>(async (context, file, o) =>
        (await import("../files/acl.js")).acl(context, file, o),
      ),
    );
}
