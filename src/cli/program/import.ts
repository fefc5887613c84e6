import { type Command, Option } from "commander";
import type { ImportBackupOptions } from "../import/backup.js";
import type { ImportFilesOptions } from "../import/files.js";
import type { ImportSambaOptions } from "../import/samba.js";
import { action, collect } from "./action.js";
import { addCommand } from "./help.js";

const smbConf = () => new Option("--smb-conf <file>", "Samba's configuration").default("/etc/samba/smb.conf");
const mount = () =>
  new Option(
    "--mount <[volume=]directory>",
    "where the CephFS or GlusterFS volume of a share is mounted; repeat for each",
  ).argParser(collect);

/** `import`: taking over from Samba or an NFS server. */
export function addImport(program: Command): void {
  const parent = addCommand(program, "import", {
    group: "Files and users",
    does: "Import shares and files from Samba, an NFS server or a backup",
    globals: "output",
    notes: "Run as root on a host that has the files. Nothing changes without --apply.",
  });
  addCommand(parent, "samba", {
    does: "Print Samba's shares as configuration, and copy its users",
    examples: ["holdfast import samba", "holdfast import samba --users users --apply"],
    notes: "A share with a restriction that Holdfast lacks is left out: exit code 3.",
  })
    .addOption(smbConf())
    .addOption(mount())
    .option("--users <file>", "the users file to add Samba's users to")
    .option("--apply", "write the users file")
    .action(
      action<[ImportSambaOptions]>(async (context, o) =>
        (await import("../import/samba.js")).importSamba(context, o),
      ),
    );
  addCommand(parent, "nfs [files...]", {
    does: "Print the exports of Linux's NFS server or of NFS-Ganesha as configuration",
    examples: ["holdfast import nfs", "holdfast import nfs /etc/ganesha/ganesha.conf"],
    notes:
      "It reads /etc/exports and /etc/exports.d unless files are named.\nWhat Holdfast cannot express is left out and named: exit code 3.",
  })
    .addOption(mount())
    .action(
      action<[string[], { mount?: string[] }]>(async (context, files, o) =>
        (await import("../import/nfs/command.js")).importNfs(context, files, o.mount),
      ),
    );
  addCommand(parent, "files <share>", {
    does: "Prepare the files of a Samba share or of an NFS export",
    examples: [
      "holdfast import files office",
      "holdfast import files office --undo office.acl --apply",
      "holdfast import files office --undo office.acl --reverse --apply",
      "holdfast import files --modes /srv/home --apply",
      "holdfast import files --modes /srv/home --reverse --apply",
    ],
    notes: "Stop the old server before --apply.",
  })
    .addOption(smbConf())
    .addOption(mount())
    .addOption(
      new Option("--modes", "keep owners and modes; name a directory as the share").conflicts([
        "smbConf",
        "mount",
      ]),
    )
    .option("--reverse", "give the files back to their owners, with what --undo has recorded")
    .option("--node-user <name>", "the Unix user that runs the nodes, or UID:GID", "holdfast")
    .option("--undo <file>", "where to record the old owners and modes; with --modes, POSIX ACLs")
    .option("--apply", "change the files")
    .action(
      action<[string, ImportFilesOptions]>(async (context, share, o) =>
        o.modes
          ? (await import("../import/modes.js")).importModes(context, share, o)
          : (await import("../import/files.js")).importFiles(context, share, o),
      ),
    );
  addCommand(parent, "backup <path>", {
    does: "Copy a file or directory from a snapshot or backup into its share",
    examples: ["holdfast import backup anna/thesis --from /backup/home --into /srv/home --apply"],
    notes:
      "It keeps streams and the permissions that the tree still allows, follows no\nlink, and replaces nothing.",
  })
    .requiredOption("--from <directory>", "the top of the snapshot or copy")
    .requiredOption("--into <directory>", "the share's directory")
    .option("--as <path>", "restore it under another path in the share")
    .option("--force", "restore the old permissions, even if users gain access")
    .option("--apply", "restore it")
    .action(
      action<[string, ImportBackupOptions]>(async (context, path, o) =>
        (await import("../import/backup.js")).importBackup(context, path, o),
      ),
    );
}
