// A real Samba server on loopback, and Holdfast after it. Their Unix accounts and /etc/samba exist only in mount namespaces.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { readMarks } from "../../src/vfs/shares/protection.js";
import { giveToService, isRoot, SERVICE_ID } from "../service-user.js";
import { type AclNode, outputOf, PASSWORD, runProgram, startAclNode } from "./acl-node.js";
import { commandsOf } from "./manual.js";
import { runAtPort445 } from "./port-445.js";
import { SambaHost } from "./samba-host.js";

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
  let host: SambaHost;
  let directory: string;
  let share: string;
  let port: number;
  let node: AclNode | undefined;

  const inside = (...command: string[]) => host.inside(...command);
  const holdfast = (...args: string[]) => host.holdfast(...args);
  const as = (user: string, commands: string) => outputOf(host.smbclient(port, "office", user, commands));
  const probe = async (at: number) =>
    JSON.parse(
      await outputOf(runProgram(["/usr/bin/python3", "-c", PROBE, `${at}`, PASSWORD, ...PATHS])),
    ) as Record<string, unknown>;
  const global = () => host.global;

  before(async function () {
    if (!isRoot) this.skip();
    host = await SambaHost.create(
      Object.entries(UIDS).map(([name, uid]) => ({ name, uid, gid: USERS })),
      [
        { name: "users", gid: USERS, members: [] },
        { name: "sales", gid: SALES, members: ["anna", "ben"] },
        { name: "administrators", gid: 3002, members: ["carl"] },
      ],
    );
    ({ directory, port } = host);
    share = join(directory, "office");
    mkdirSync(share);
    writeFileSync(join(directory, "text"), "text");
    host.configure(
      `[office]\npath = ${share}\nwriteable = yes\nvalid users = @users\nvfs objects = acl_xattr\n`,
    );
    chownSync(share, UIDS.anna, USERS);
    chmodSync(share, 0o775);
  });
  after(async () => {
    await node?.cluster.destroy();
    await host?.destroy();
  });

  /** Directories and files as Unix users leave them: no Windows ACL. */
  function makeLocal(path: string, uid: number, gid: number, mode: number): void {
    if (path.endsWith("/")) mkdirSync(join(share, path));
    else writeFileSync(join(share, path), path);
    chownSync(join(share, path), uid, gid);
    chmodSync(join(share, path), mode);
  }

  it("grants, lists and reads the same after the commands of the manual", async () => {
    await host.startSamba();
    const smbcacls = (at: number, user: string, ...more: string[]) =>
      outputOf(
        runAtPort445(
          at,
          directory,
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
    await host.stopSamba();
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
    for (const [, ...words] of commandsOf(
      "operating/moving-from-samba.md",
      /^holdfast (?!.*--(mount|reverse))/,
    )) {
      assert.equal(posix(), before, "only the last command changes files");
      const output = await outputOf(holdfast(...words));
      if (words[1] === "samba") printed = output;
    }
    assert.equal(statSync(join(share, "anna/diary")).uid, SERVICE_ID);
    assert.deepEqual(await readMarks(share), [{ protection: "acls", hasAttribute: true }]);
    assert.match(
      await outputOf(holdfast("import", "files", "office")),
      new RegExp(`imported before: +${PATHS.length}\\n`),
    );
    giveToService(join(directory, "users"));
    node = await startAclNode(async () => ({
      users: join(directory, "users"),
      ...(parse(printed) as object),
    }));
    assert.deepEqual(await probe(node.ports.smb), bySamba);
    await smbcacls(node.ports.smb, "anna", "anna/diary", "--add", "ACL:sales:ALLOWED/0x0/READ");
    assert.match(
      await smbcacls(node.ports.smb, "ben", "anna/diary"),
      /^OWNER:OFFICE\\anna$.*^ACL:OFFICE\\sales:ALLOWED\/0x0\/READ$/ms,
    );

    await node.cluster.destroy();
    node = undefined;
    const [[, ...back] = []] = commandsOf("operating/moving-from-samba.md", /--reverse/);
    assert.match((await holdfast(...back)).stderr, /^\S+anna\/diary: .* only its owner gets access\n$/);
    assert.deepEqual(await readMarks(share), []);
    execFileSync("find", [share, "-name", ".holdfast*", "-prune", "-exec", "rm", "-r", "{}", "+"]);
    const butDiary = (text: string) => text.replace(/# file: \S+diary\n.*?\n\n/gs, "");
    assert.equal(butDiary(posix()), butDiary(before));
    const { uid, mode } = statSync(join(share, "anna/diary"));
    assert.deepEqual([uid, mode & 0o077], [UIDS.anna, 0]);
  });

  it("reads includes, synonyms, comments and CRLF, and leaves restricted shares out", async () => {
    const sections = {
      "Plans 2026":
        "Directory = /tmp\nWRITABLE = true\n; valid users = nobody\nvalid users = anna, \\\n +sales\nread list = ben\nhide unreadable = 1",
      archive: "path = /tmp\nwrite list = @sales\ninvalid users = root",
      forced: "copy = archive\npath = /tmp\nforce user = anna",
      shelved: "path = /tmp\nforce user = anna\nadmin users = ben",
      lan: "path = /tmp\nallow hosts = 192.0.2. EXCEPT 192.0.2.128/25\nbrowsable = no\nsmb encrypt = required",
      veto: "path = /tmp\nveto files = /*.key/",
      banned: "path = /tmp\ninvalid users = @sales",
      rooted: "path = /tmp\nwritable = yes\nforce user = anna\nadmin users = ben",
      worm: "path = /tmp\nvfs object = worm",
      own: "path = /home/%U",
      homes: "browsable = no",
      listed: "path = /tmp",
    };
    const text = Object.entries(sections)
      .map(([name, lines]) => `# ${name}\n[${name}]\n${lines.replace("/tmp", `"${host.mkdir(name)}"`)}\n`)
      .join("");
    writeFileSync(join(directory, "shares.conf"), text.replaceAll("\n", "\r\n"));
    writeFileSync(
      join(directory, "real.conf"),
      `${global()}include = ${directory}/gone.conf\ninclude = ${directory}/shares.conf\r\n`,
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
    const expected = [
      {
        name: "Plans 2026",
        users: ["user:anna", "group:sales"],
        writers: ["user:anna"],
        accessBasedEnumeration: true,
      },
      { name: "archive", writers: ["group:sales"] },
      { name: "forced", writers: ["group:sales"] },
      { name: "shelved", writers: [] },
      {
        name: "lan",
        writers: [],
        networks: ["127.0.0.1", "192.0.2.0/25", "::1"],
        encrypt: true,
        hidden: true,
      },
    ];
    assert.deepEqual(
      shares,
      expected.map((each) => ({ ...each, path: join(directory, each.name), acls: true })),
    );
    assert.deepEqual(
      leftOut.map(({ name }) => name),
      Object.keys(sections).slice(5),
    );
    for (const cause of [
      /line 10: .*gone.conf does not exist/,
      /veto is left out: "veto files/,
      /rooted is left out: "admin users" with "force user"/,
      /listed is left out: its share ACL/,
    ])
      assert.match(stderr, cause);
  });

  it("names the cause where it cannot read a configuration", async () => {
    const causes = [
      [`${global()}include = ${directory}/%m.conf\n`, /line 10: .*%m.conf/],
      [`${global()}[a]\npath = /tmp\nread only = perhaps\n`, /perhaps/],
      [null, /cannot read .*bad.conf/],
    ] as const;
    for (const [text, cause] of causes) {
      if (text === null) rmSync(join(directory, "bad.conf"));
      else writeFileSync(join(directory, "bad.conf"), text);
      const { code, stdout, stderr } = await holdfast("import", "samba", "--smb-conf", "bad.conf");
      assert.deepEqual([code === 0, stdout, stderr.trim().split("\n").length], [false, "", 1], stderr);
      assert.match(stderr, cause);
    }
  });
});
