// What the import must leave alone, leave out or carry over, case by case. The permissions of files are in import-oracle.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  linkSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { parseUsers } from "../../src/auth/users/users-file.js";
import { Converter } from "../../src/cli/import/descriptors.js";
import { FileTree } from "../../src/cli/import/file-tree.js";
import type { TakenShare } from "../../src/cli/import/shares.js";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { inodeMetadata } from "../../src/vfs/metadata.js";
import { giveToService, isRoot, SERVICE_ID } from "../service-user.js";
import { type AclNode, outputOf } from "./acl-node.js";
import { documentOf, type FilesImport, SambaHost, type SambaImport, type UnixAccount } from "./samba-host.js";

const ANNA = 2001;
const APPLY = ["--undo", "undo", "--apply"];
const REJECTED: Record<string, Partial<UnixAccount>> = {
  disabled: { flags: "DU" },
  fresh: { passwordSet: 0 },
  expired: { aging: "19000:::::1:" },
  aged: { aging: "1::1::::" },
  kicked: {},
  bound: {},
  mapped: {},
};

describe("the import's guards", function () {
  this.timeout(240_000);
  let host: SambaHost;
  let node: AclNode | undefined;

  before(async function () {
    if (!isRoot) this.skip();
    const others = Object.entries(REJECTED).map(([name, account], i) => ({
      name,
      uid: 2002 + i,
      gid: 100,
      ...account,
    }));
    host = await SambaHost.create(
      [{ name: "anna", uid: ANNA, gid: 100 }, ...others],
      [{ name: "users", gid: 100, members: [] }],
    );
    writeFileSync(host.path("text"), "text");
  });
  afterEach(async () => {
    await host.stopSamba();
    await node?.cluster.destroy();
    node = undefined;
  });
  after(() => host?.destroy());

  /** Anna's. A name that ends in a slash is a directory. Returns the last path. */
  function make(...names: string[]): string {
    for (const name of names) {
      if (name.endsWith("/")) host.mkdir(name);
      else writeFileSync(host.path(name), name);
      chownSync(host.path(name), ANNA, 100);
      chmodSync(host.path(name), name.endsWith("/") ? 0o755 : 0o644);
    }
    return host.path(names.at(-1) ?? "").replace(/\/$/, "");
  }
  const stateOf = (...names: string[]) =>
    execFileSync("sh", ["-c", 'getfacl -Rnp "$@" && getfattr -Rhd "$@"', "sh", ...names], {
      cwd: host.directory,
      encoding: "utf8",
    });
  const ownerOf = (name: string) => statSync(host.path(name)).uid;
  const reasons = ({ leftOut }: SambaImport) =>
    Object.fromEntries(leftOut.map(({ name, reason }) => [name, reason]));

  it("gives no password to users whom Samba rejects", async () => {
    writeFileSync(host.path("map"), "# names\n!anna = anna\nnobody = guest MAPPED\n");
    host.configure(`[a]\npath = ${make("logins/")}\n`);
    await host.importSamba();
    host.configure(`username map = ${host.path("map")}\n[a]\npath = ${make("logins/")}\n`);
    await outputOf(host.run("pdbedit", "--user", "kicked", "--kickoff-time", "1600000000"));
    await outputOf(host.run("net", "sam", "set", "workstations", "bound", "PC1"));
    await host.startSamba();
    const names = ["anna", ...Object.keys(REJECTED)];
    const accepted = [];
    for (const name of names)
      if ((await host.smbclient(host.port, "a", name, "ls")).code === 0) accepted.push(name);
    assert.deepEqual(accepted, ["anna"]);
    const { notes } = await host.importSamba();
    const users = parseUsers(readFileSync(host.path("users"), "utf8"));
    assert.deepEqual(
      names.filter((name) => users.get(name)?.ntHash !== null),
      accepted,
    );
    for (const name of names.slice(1))
      assert.match(notes.join("\n"), new RegExp(`user ${name} gets no password`));
  });

  it("prints only shares that a node takes, and says what is lost", async () => {
    symlinkSync(make("outer/", "outer/inner/"), host.path("alias"));
    writeFileSync(host.path("usershares/photos"), "#VERSION 2\n");
    const sections = `smb encrypt = required\nwriteable = yes\nusershare max shares = 10
      [outer]\npath = ${host.path("outer")}\nsmb encrypt = off\npublic = yes
      [quoted]\npath = "${make("My Files/")}"\nvalid users = anna\nread only = yes\nwrite list = anna fresh root
      [backup]\npath = ${make("backup/")}\nvfs objects = fruit streams_xattr\nfruit : time machine max size = 2G
      [inner]\npath = ${host.path("alias")}\n[gone]\npath = ${host.path("gone")}\n[system]\npath = /etc
      [latin]\npath = ${host.path("\xe4")}\n[guests]\npath = ${make("guests/")}\nonly guest = yes\n[homes]\n`;
    host.configure(Buffer.from(sections, "latin1"));
    const result = await host.importSamba();
    const common = { encrypt: true, acls: true };
    assert.deepEqual(result.shares, [
      { name: "outer", path: host.path("outer"), ...common },
      {
        name: "quoted",
        path: host.path("My Files"),
        users: ["user:anna"],
        writers: ["user:anna"],
        ...common,
      },
      { name: "backup", path: host.path("backup"), streams: true, sizeBytes: 2 * 1024 ** 3, ...common },
    ]);
    const causes = {
      inner: /overlaps share outer/,
      gone: /no directory/,
      system: /host's own files/,
      latin: /not UTF-8/,
      guests: /lose access/,
      homes: /lose their home/,
      photos: /net usershare/,
    };
    assert.deepEqual(Object.keys(reasons(result)), Object.keys(causes));
    for (const [name, cause] of Object.entries(causes)) assert.match(reasons(result)[name] ?? "", cause);
    assert.match(result.notes.join("\n"), /\[outer\] its guests lose access/);
    assert.doesNotMatch(result.notes.join("\n"), /idmap/);
    const before = stateOf("outer", "guests");
    for (const name of ["inner", "guests"]) {
      const { code, stderr } = await host.holdfast("import", "files", name, ...APPLY);
      assert.deepEqual([code, stateOf("outer", "guests")], [2, before], stderr);
    }
    giveToService(...result.shares.map((share) => String(share["path"])));
    node = await host.startNode(result);

    host.configure("usershare max shares = 0\n[printers]\nprintable = yes\npath = /var/tmp\n");
    assert.equal((await host.holdfast("import", "samba")).code, 0, "printers are no loss");
  });

  it("leaves out a share with the home directory of a login", async () => {
    const passwd = readFileSync(host.path("passwd"), "utf8");
    writeFileSync(
      host.path("passwd"),
      `${passwd}operator:x:2100:100::${make("people/", "people/operator/")}:/bin/sh\n`,
    );
    host.configure(`[people]\npath = ${host.path("people")}\n`);
    assert.match(reasons(await host.importSamba())["people"] ?? "", /home directory of operator/);
  });

  it("finds the shares of CephFS and GlusterFS below their mounts, and never on the host", async () => {
    const decoy = make("decoy/");
    const volumes = { ceph: "cephfs", ceph_new: "cephfs", glusterfs: "gv0" };
    for (const [module, volume] of Object.entries(volumes))
      make(`${volume}/`, `mnt/${volume}/`, `decoy/${module}/`, `${volume}${decoy}/${module}/`);
    const sections = Object.keys(volumes).map(
      (module) => `[${module}]\npath = ${decoy}/${module}\nvfs objects = ${module}\n`,
    );
    host.configure(
      `glusterfs:volume = gv0\n${sections.join("")}[fuse]\npath = ${make("fuse/")}\nvfs objects = glusterfs_fuse\n`,
    );
    const mounted = (...args: string[]) =>
      host.holdfastAfter("mount --bind cephfs mnt/cephfs && mount --bind gv0 mnt/gv0", "import", ...args);
    const paths = async (...args: string[]) =>
      (await documentOf<SambaImport>(mounted("samba", "-o", "json", ...args))).shares.map(
        (share) => share["path"],
      );
    const both = ["--mount", "mnt/cephfs", "--mount", "gv0=mnt/gv0"];
    assert.deepEqual(
      await paths("--mount", "mnt/cephfs"),
      [host.path("fuse")],
      "which of two volumes is not guessed",
    );
    assert.deepEqual(await paths(...both), [
      ...Object.entries(volumes).map(([module, volume]) => host.path("mnt", volume, decoy, module)),
      host.path("fuse"),
    ]);
    const before = stateOf("decoy");
    assert.match((await mounted("files", "ceph", ...APPLY)).stderr, /add --mount cephfs=DIRECTORY/);
    for (const wrong of ["/", "decoy"])
      assert.match(
        (await mounted("files", "ceph", "--mount", `cephfs=${wrong}`)).stderr,
        /no volume is mounted there/,
      );
    await outputOf(mounted("files", "ceph", ...both, ...APPLY));
    assert.deepEqual([ownerOf(`cephfs${decoy}/ceph`), stateOf("decoy")], [SERVICE_ID, before]);
  });

  it("changes nothing outside a share's tree", async () => {
    make("outside/", "outside/linked", "outside/target", "outside/bound/", "outside/bound/file");
    make(
      "closed/",
      "closed/tree/",
      "closed/tree/file",
      "closed/tree/mount/",
      "closed/tree/.snapshots/",
      "closed/tree/.snapshots/old",
    );
    const tree = host.path("closed/tree");
    symlinkSync(host.path("outside/target"), `${tree}/link`);
    symlinkSync(host.path("outside"), `${tree}/directory-link`);
    linkSync(host.path("outside/linked"), `${tree}/linked`);
    linkSync(`${tree}/file`, `${tree}/twin`);
    execFileSync("mkfifo", [`${tree}/pipe`]);
    chmodSync(host.path("closed"), 0o750);
    host.configure(`[tree]\npath = ${tree}\nvfs objects = shadow_copy2\n`);
    assert.equal((await host.importSamba()).shares[0]?.["snapshots"], ".snapshots");
    const importAfter = (mounting: string, ...args: string[]) =>
      host.holdfastAfter(mounting, "import", "files", "tree", ...args);

    // Its group could not read it, and would by the ACL that it inherits.
    chmodSync(`${tree}/linked`, 0o604);
    const all = stateOf("outside", "closed");
    assert.match(
      (await importAfter("true", ...APPLY)).stderr,
      /nothing is changed: .*linked: .*may gain access/,
    );
    assert.equal(stateOf("outside", "closed"), all);
    chmodSync(`${tree}/linked`, 0o644);
    const [outside, whole] = [stateOf("outside", "closed/tree/.snapshots"), stateOf("outside", "closed")];
    const bound = await importAfter("mount --bind outside/bound closed/tree/mount", ...APPLY);
    assert.match(bound.stderr, /nothing is changed: .*a bind mount/);
    assert.match(
      (await importAfter("true", "--undo", `${tree}/undo`, "--apply")).stderr,
      /a file of the share/,
    );
    assert.equal(stateOf("outside", "closed"), whole);

    const { problems, notes } = await documentOf<FilesImport>(
      importAfter("mount -t tmpfs none closed/tree/mount", ...APPLY, "-o", "json"),
    );
    assert.deepEqual(
      [stateOf("outside", "closed/tree/.snapshots"), ownerOf("closed/tree/twin")],
      [outside, SERVICE_ID],
    );
    assert.deepEqual(
      [problems, notes].map((findings) => findings.map(({ path }) => path.replace(tree, ""))),
      [
        [host.path("closed"), "/mount", "/linked"],
        ["/.snapshots", "/directory-link", "/link"],
      ],
    );
    assert.match(problems[0]?.reason ?? "", /cannot enter it.*setfacl -m u:holdfast:x /);
  });

  it("goes back without following a link, and without opening a file that has taken a recorded name", async () => {
    make(..."back/ back/d/ back/d/f back/link back/open back/private back/tool back/same".split(" "));
    const sh = (script: string) =>
      execFileSync("sh", ["-ec", script], { cwd: host.path("back"), encoding: "utf8" });
    sh(`chown 2002 private; chmod 600 private; chmod 4755 tool; setfacl -m u:2003:rw same; ln same twin
      mkdir -m 700 ../beside; install -m 600 /dev/null ../beside/f`);
    host.configure(`[back]\npath = ${host.path("back")}\nwriteable = yes\n`);
    const kept = () => sh("getfacl -n . same ../beside ../beside/f");
    const before = kept();
    const run = (...flags: string[]) =>
      host.holdfast("import", "files", "back", "--undo", "back.acl", ...flags);
    await run("--apply");
    sh("mv d moved; ln -s ../beside d; ln -sf ../beside/f link; mv private open");
    const imported = stateOf("back");
    const dry = await run("--reverse");
    assert.equal(stateOf("back"), imported);
    const { code, stderr } = await run("--reverse", "--apply");
    assert.ok(dry.stderr.startsWith(stderr), dry.stderr);
    assert.deepEqual([code, stderr.match(/(?<=^\/\S+\/)\w+(?=:)/gm)], [3, ["open", "tool", "moved"]]);
    assert.equal(kept(), before);
    assert.equal(sh("stat -c '%u %a' open tool"), `${SERVICE_ID} 600\n${ANNA} 755\n`);
  });

  it("stays in its tree while entries come, go and move, and records all that it changes", async () => {
    const root = make("away/", "away/secret", "busy/");
    make(..."a/ a/1 a/2 b/ b/1 gone swapped".split(" ").map((name) => `busy/${name}`));
    const [system, metadata] = [await extendedAttributes(), await inodeMetadata()];
    assert.ok(system && metadata);
    const share = {
      parameters: new Map(),
      directory: { path: root, root, top: "/", snapshots: null },
      clients: { users: [], forcedUser: null, replacedGroup: null, forcedGroup: null, administrators: [] },
    } as unknown as TakenShare;
    const nothing = () => null;
    const accounts = {
      ...{
        users: [],
        warnings: [],
        hasDomain: false,
        allocatesIds: false,
        localGroup: nothing,
        unixUser: nothing,
        domainAccount: nothing,
      },
      sidOfUid: (uid: number) => `S-1-22-1-${uid}`,
      sidOfGid: (gid: number) => `S-1-22-2-${gid}`,
    };
    const meanwhile = [
      () => {
        renameSync(`${root}/a`, host.path("away/a"));
        renameSync(`${root}/gone`, host.path("away/gone"));
        symlinkSync(host.path("away/secret"), host.path("link"));
        renameSync(host.path("link"), `${root}/swapped`);
        linkSync(host.path("away/secret"), `${root}/b/late-link`);
        make("busy/added");
      },
    ];
    const [records, reported]: [string[], string[]] = [[], []];
    const tree = new FileTree({
      share,
      converter: new Converter(share, accounts),
      system,
      // The first change is that of a/1.
      metadata: { ...metadata, change: async () => meanwhile.pop()?.() },
      node: { name: "holdfast", uid: SERVICE_ID, gids: [SERVICE_ID] },
      report: (_, path) => reported.push(path.replace(root, "")),
      record: (text) => records.push(text),
    });
    await tree.survey();
    await tree.convert();
    assert.deepEqual(
      "a a/2 gone secret".split(" ").map((name) => ownerOf(`away/${name}`)),
      [ANNA, ANNA, ANNA, ANNA],
    );
    assert.deepEqual(
      ["", "added", "b/1"].map((name) => ownerOf(`busy/${name}`)),
      [SERVICE_ID, SERVICE_ID, SERVICE_ID],
    );
    assert.deepEqual([...new Set(reported)], ["/a/2", "/a", "/b/late-link"]);
    assert.match(records.join(""), /busy\/added\n# owner: 2001\n/);
  });

  it("keeps DOS attributes, and leaves out a share whose resource forks or Finder information would be lost", async () => {
    const fruit = "vfs objects = fruit streams_xattr";
    const sections = { dos: "", forks: fruit, finder: fruit, streams: `${fruit}\nfruit:metadata = stream` };
    host.configure(
      `writeable = yes\n${Object.entries(sections)
        .map(([name, lines]) => `[${name}]\npath = ${make(`${name}/`)}\n${lines}\n`)
        .join("")}`,
    );
    const finderInfo = Buffer.alloc(60);
    finderInfo.write("AFP\0\0\0\x01\0", "latin1");
    finderInfo.write("TEXTttxt", 16);
    writeFileSync(host.path("finder-info"), finderInfo);
    await host.startSamba();
    const as = (port: number, share: string, commands: string) =>
      outputOf(host.smbclient(port, share, "anna", commands));
    await as(
      host.port,
      "dos",
      "put text fixed; put text backed-up; mkdir hidden; setmode fixed +rs; setmode backed-up -a; setmode hidden +h; utimes backed-up 2020:01:02-03:04:05 -1 -1 -1",
    );
    await as(host.port, "forks", "put text font; put text font:AFP_Resource");
    for (const share of ["finder", "streams"])
      await as(host.port, share, "put text note; put finder-info note:AFP_AfpInfo");
    const attributes = async (port: number) =>
      (await as(port, "dos", "allinfo fixed; allinfo hidden; allinfo backed-up")).match(
        /^(attributes|create_time).*/gm,
      );
    const before = await attributes(host.port);
    assert.match(before?.join() ?? "", /attributes: RSA .*attributes: HD .* 2020 /);
    await host.stopSamba();

    const result = await host.importSamba();
    assert.match(reasons(result)["forks"] ?? "", /resource forks .*\._font/);
    assert.match(reasons(result)["finder"] ?? "", /Finder information .*note/);
    for (const { name } of result.shares) await host.importFiles(name);
    node = await host.startNode(result);
    const { smb } = node.ports;
    assert.deepEqual(await attributes(smb), before);
    assert.match((await host.smbclient(smb, "dos", "anna", "put text fixed")).stdout, /ACCESS_DENIED/);
    await as(smb, "dos", "setmode fixed -rs; put text fixed");
    await as(smb, "streams", "get note:AFP_AfpInfo read-back");
    assert.deepEqual(readFileSync(host.path("read-back")), finderInfo);
  });
});
