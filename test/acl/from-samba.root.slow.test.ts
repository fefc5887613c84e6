// A real Samba server on loopback, and Holdfast after it. Their Unix accounts and /etc/samba exist only in mount namespaces.
import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { bin, type Ended, ended, freePorts, until } from "../integration/cluster.js";
import { giveToService, isRoot, SERVICE_ID, serviceDirectory } from "../service-user.js";
import { type AclNode, outputOf, PASSWORD, runProgram, startAclNode } from "./acl-node.js";
import { commandsOf } from "./manual.js";
import { runAtPort445 } from "./port-445.js";

const UIDS = { anna: 2001, ben: 2002, carl: 2003 };
const [USERS, SALES] = [100, 3001];

/** What a user may do with each path. It changes nothing. */
const PROBE = `
import json, sys
from impacket.smbconnection import SMBConnection, SessionError
port, password, paths = int(sys.argv[1]), sys.argv[2], sys.argv[3:]
def attempt(call):
    try:
        return call()
    except SessionError as error:
        return error.getErrorString()[0]
def probe(user):
    # With SMB 3 and directory leases, impacket fails on paths near the root.
    server = SMBConnection("files", "127.0.0.1", sess_port=port, preferredDialect=0x210)
    server.login(user, password)
    tree = server.connectTree("office")
    def opens(path, access, options=0, disposition=1):
        server.closeFile(tree, server.openFile(tree, path, access, 7, options, disposition))
        return "yes"
    def read(path):
        pieces = []
        server.getFile("office", path, pieces.append)
        return b"".join(pieces).decode()
    for path in paths:
        if path.endswith("/"):
            yield "list " + path, attempt(lambda: sorted(each.get_longname() for each in server.listPath("office", path + "*")))
            yield "add " + path, attempt(lambda: opens(path + "probe", 0x10002, 0x1040, 2))
        else:
            yield "read " + path, attempt(lambda: read(path))
            yield "write " + path, attempt(lambda: opens(path, 0x2))
            yield "delete " + path, attempt(lambda: opens(path, 0x10000))
json.dump({user + " " + what: result for user in ["anna", "ben", "carl"] for what, result in probe(user)}, sys.stdout)
`;

const PATHS =
  "/ public/ public/a public/b public/secret public/shared anna/ anna/diary sales/ sales/offer local/ local/note local/but-ben closed/ closed/inside".split(
    " ",
  );

describe("moving from Samba", function () {
  this.timeout(240_000);
  let folder: string;
  let share: string;
  let port: number;
  let smbd: { child: ChildProcess; ended: Promise<Ended> } | undefined;
  let node: AclNode | undefined;

  const inside = (...command: string[]) => {
    const mounts = ["passwd", "group", "hosts", "samba"]
      .map((name) => `mount --bind ${name} /etc/${name}`)
      .join(" && ");
    return [
      "unshare",
      "--mount",
      "--pid",
      "--fork",
      "--mount-proc",
      "--kill-child",
      "sh",
      "-c",
      `cd "$0" && ${mounts} && exec "$@"`,
      folder,
      ...command,
    ];
  };
  const holdfast = (...args: string[]) => runProgram(inside(process.execPath, bin, ...args));
  const as = (user: string, commands: string) =>
    outputOf(
      runProgram(
        inside(
          "smbclient",
          "//127.0.0.1/office",
          "-p",
          `${port}`,
          "-U",
          `${user}%${PASSWORD}`,
          "-c",
          commands,
        ),
      ),
    );
  const probe = async (at: number) =>
    JSON.parse(
      await outputOf(runProgram(["/usr/bin/python3", "-c", PROBE, `${at}`, PASSWORD, ...PATHS])),
    ) as Record<string, unknown>;
  const global = () => {
    const places = [
      "private dir",
      "lock directory",
      "state directory",
      "cache directory",
      "pid directory",
      "ncalrpc dir",
    ];
    return `[global]\n${places.map((place) => `${place} = ${folder}/state/${place.replace(" ", "-")}\n`).join("")}netbios name = FILES\n`;
  };

  async function stopSamba(): Promise<void> {
    smbd?.child.kill("SIGKILL");
    await smbd?.ended;
  }

  before(async function () {
    if (!isRoot) this.skip();
    folder = serviceDirectory("holdfast-samba-");
    share = join(folder, "office");
    [port = 0] = await freePorts(1);
    for (const directory of ["samba", "office", "state/private-dir"])
      mkdirSync(join(folder, directory), { recursive: true });
    const accounts = Object.entries({ ...UIDS, nobody: 65534, holdfast: SERVICE_ID }).map(
      ([name, uid]) => `${name}:x:${uid}:${name === "holdfast" ? uid : USERS}::/:/bin/false\n`,
    );
    writeFileSync(join(folder, "passwd"), `root:x:0:0::/:/bin/sh\n${accounts.join("")}`);
    writeFileSync(
      join(folder, "group"),
      `root:x:0:\nusers:x:${USERS}:\nsales:x:${SALES}:anna,ben\nadministrators:x:3002:carl\n`,
    );
    writeFileSync(join(folder, "hosts"), `127.0.0.1 localhost files ${hostname()}\n`);
    writeFileSync(join(folder, "text"), "text");
    writeFileSync(
      join(folder, "samba/smb.conf"),
      `${global()}interfaces = 127.0.0.1/8\nbind interfaces only = yes\nsmb ports = ${port}\ndisable netbios = yes\nload printers = no\n` +
        `printcap name = /dev/null\ndisable spoolss = yes\nlog file = ${folder}/log\n` +
        `[office]\npath = ${share}\nwriteable = yes\nvalid users = @users\nvfs objects = acl_xattr\n`,
    );
    chownSync(share, UIDS.anna, USERS);
    chmodSync(share, 0o775);
    for (const user of Object.keys(UIDS))
      await outputOf(runProgram(inside("smbpasswd", "-s", "-a", user), `${PASSWORD}\n${PASSWORD}\n`));
  });
  after(async () => {
    await stopSamba();
    await node?.cluster.destroy();
    if (isRoot) rmSync(folder, { recursive: true, force: true });
  });

  /** Directories and files as Unix users leave them: no Windows ACL. */
  function makeLocal(path: string, uid: number, gid: number, mode: number): void {
    if (path.endsWith("/")) mkdirSync(join(share, path));
    else writeFileSync(join(share, path), path);
    chownSync(join(share, path), uid, gid);
    chmodSync(join(share, path), mode);
  }

  it("grants, lists and reads the same after the commands of the manual", async () => {
    const [program = "", ...args] = inside("smbd", "--foreground", "--no-process-group");
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
    smbd = { child, ended: ended(child) };
    await until("Samba listens", 60_000, async () =>
      readFileSync("/proc/net/tcp", "utf8").includes(
        `:${port.toString(16).toUpperCase().padStart(4, "0")} 00000000:0000 0A`,
      ),
    );
    const smbcacls = (at: number, user: string, ...more: string[]) =>
      outputOf(
        runAtPort445(
          at,
          folder,
          inside("smbcacls", "//127.0.0.1/office", "-U", `${user}%${PASSWORD}`, ...more),
        ),
      );
    const setAcl = (user: string, path: string, acl: string) => smbcacls(port, user, path, "--set", acl);
    await as("anna", "mkdir public; mkdir anna; mkdir sales");
    await setAcl(
      "anna",
      "public",
      "ACL:Everyone:ALLOWED/OI|CI/CHANGE,ACL:Creator Owner:ALLOWED/OI|CI|IO/FULL",
    );
    await setAcl("anna", "anna", "ACL:anna:ALLOWED/OI|CI/FULL");
    await setAcl("anna", "sales", `ACL:anna:ALLOWED/OI|CI/FULL,ACL:S-1-22-2-${SALES}:ALLOWED/OI|CI/READ`);
    await as("anna", "put text public/a; put text anna/diary; put text sales/offer");
    await as("ben", "put text public/b; put text public/secret; put text public/shared");
    await setAcl("ben", "public/secret", "ACL:ben:ALLOWED/0x0/FULL");
    await setAcl(
      "ben",
      "public/shared",
      "ACL:carl:DENIED/0x0/0x00000001,ACL:ben:ALLOWED/0x0/FULL,ACL:Everyone:ALLOWED/0x0/READ",
    );
    makeLocal("local/", UIDS.anna, SALES, 0o775);
    makeLocal("local/note", UIDS.ben, SALES, 0o640);
    makeLocal("local/but-ben", UIDS.anna, USERS, 0o644);
    execFileSync("setfacl", ["-m", `u:${UIDS.ben}:-`, join(share, "local/but-ben")]);
    makeLocal("closed/", UIDS.ben, SALES, 0o750);
    makeLocal("closed/inside", UIDS.ben, USERS, 0o644);
    const bySamba = await probe(port);
    await stopSamba();
    for (const denied of [
      "ben read anna/diary",
      "carl read closed/inside",
      "ben read local/but-ben",
      "carl read public/shared",
    ])
      assert.equal(bySamba[denied], "STATUS_ACCESS_DENIED", denied);
    assert.equal(bySamba["ben read sales/offer"], "text");

    const posix = () =>
      execFileSync("getfacl", ["-Rnp", ...PATHS.map((path) => join(share, path))], { encoding: "utf8" });
    const before = posix();
    let printed = "";
    for (const [, ...words] of commandsOf("moving-from-samba.md", /^holdfast /)) {
      assert.equal(posix(), before, "only the last command changes files");
      const output = await outputOf(holdfast(...words));
      if (words[1] === "samba") printed = output;
    }
    assert.equal(statSync(join(share, "anna/diary")).uid, SERVICE_ID);
    assert.match(
      await outputOf(holdfast("import", "files", "office")),
      new RegExp(`imported before: +${PATHS.length}\\n`),
    );
    giveToService(join(folder, "users"));
    node = await startAclNode(async () => ({ users: join(folder, "users"), ...(parse(printed) as object) }));
    assert.deepEqual(await probe(node.ports.smb), bySamba);
    await smbcacls(node.ports.smb, "anna", "anna/diary", "--add", "ACL:sales:ALLOWED/0x0/READ");
    assert.match(
      await smbcacls(node.ports.smb, "ben", "anna/diary"),
      /^OWNER:OFFICE\\anna$.*^ACL:OFFICE\\sales:ALLOWED\/0x0\/READ$/ms,
    );

    await node.cluster.destroy();
    node = undefined;
    execFileSync("find", [share, "-name", ".holdfast*", "-prune", "-exec", "rm", "-r", "{}", "+"]);
    for (const command of commandsOf("moving-from-samba.md", /^setfacl /))
      await outputOf(runProgram(inside(...command)));
    assert.equal(posix(), before);
  });

  it("reads includes, synonyms, comments and CRLF, and leaves restricted shares out", async () => {
    const sections = {
      "Plans 2026":
        "Directory = /tmp\nWRITABLE = true\n; valid users = nobody\nvalid users = anna, \\\n +sales\nread list = ben\nhide unreadable = 1",
      archive: "path = /tmp\nwrite list = @sales\ninvalid users = root",
      forced: "copy = archive\nforce user = anna",
      lan: "path = /tmp\nallow hosts = 127.0.0.0/8",
      veto: "path = /tmp\nveto files = /*.key/",
      banned: "path = /tmp\ninvalid users = @sales",
      worm: "path = /tmp\nvfs object = worm",
      secret: "path = /tmp\nsmb encrypt = required",
      own: "path = /home/%U",
      homes: "browsable = no",
      listed: "path = /tmp",
    };
    const text = Object.entries(sections)
      .map(([name, lines]) => `# ${name}\n[${name}]\n${lines}\n`)
      .join("");
    writeFileSync(join(folder, "shares.conf"), text.replaceAll("\n", "\r\n"));
    writeFileSync(
      join(folder, "real.conf"),
      `${global()}include = ${folder}/gone.conf\ninclude = ${folder}/shares.conf\r\n`,
    );
    await outputOf(
      runProgram(inside("sharesec", "-s", "real.conf", "listed", "--replace", "S-1-1-0:ALLOWED/0x0/READ")),
    );
    const { code, stdout, stderr } = await holdfast(
      "import",
      "samba",
      "--smb-conf",
      "real.conf",
      "-o",
      "json",
    );
    assert.equal(code, 3, stderr);
    const { shares, leftOut } = JSON.parse(stdout) as { shares: unknown; leftOut: { name: string }[] };
    const [users, writers] = [
      ["user:anna", "group:sales"],
      ["user:anna", "user:carl"],
    ];
    assert.deepEqual(shares, [
      { name: "Plans 2026", path: "/tmp", users, writers, acls: true, accessBasedEnumeration: true },
      { name: "archive", path: "/tmp", writers: ["group:sales"], acls: true },
      { name: "forced", path: "/tmp", writers: ["group:sales"] },
    ]);
    assert.deepEqual(
      leftOut.map(({ name }) => name),
      Object.keys(sections).slice(3),
    );
    for (const cause of [
      /line 9: .*gone.conf does not exist/,
      /lan is left out: "hosts allow/,
      /listed is left out: its share ACL/,
    ])
      assert.match(stderr, cause);
  });

  it("names the cause where it cannot read a configuration", async () => {
    const causes = [
      [`${global()}include = ${folder}/%m.conf\n`, /line 9: .*%m.conf/],
      [`${global()}[a]\npath = /tmp\nread only = perhaps\n`, /perhaps/],
      [null, /cannot read .*bad.conf/],
    ] as const;
    for (const [text, cause] of causes) {
      if (text === null) rmSync(join(folder, "bad.conf"));
      else writeFileSync(join(folder, "bad.conf"), text);
      const { code, stdout, stderr } = await holdfast("import", "samba", "--smb-conf", "bad.conf");
      assert.deepEqual([code === 0, stdout, stderr.trim().split("\n").length], [false, "", 1], stderr);
      assert.match(stderr, cause);
    }
  });
});
