// Commands and calls that work on many files, against a node in this process.
import assert from "node:assert/strict";
import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { decodeDescriptor } from "../../src/acl/descriptor.js";
import { editAcl } from "../../src/cli/files/acl-edit.js";
import { setAclOfTree } from "../../src/cli/files/acl-tree.js";
import { acl, type AclOptions } from "../../src/cli/files/acl.js";
import { remoteEntries } from "../../src/cli/files/entries.js";
import { getTree, putTree } from "../../src/cli/files/tree.js";
import { type CliContext, makeContext } from "../../src/cli/context.js";
import { connect, ErrorCode, HoldfastError, type Session } from "../../src/client/index.js";
import { STATUS_ACCESS_DENIED } from "../../src/protocols/smb/wire/status.js";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { access } from "../../src/wire/access.js";
import { GuardedNode, type Name, WITHIN_MS } from "../access/guarded-node.js";
import { list, listRequest, OPEN_DIRECTORY, send } from "../protocols/smb/requests.js";
import { until } from "../until.js";

class AclShares extends GuardedNode {
  override configure(): void {
    super.configure();
    const file = join(this.folder, "n1.json");
    const config = JSON.parse(readFileSync(file, "utf8")) as { shares: object[] };
    for (const name of ["office", "hiding"]) {
      mkdirSync(join(this.folder, name));
      const accessBasedEnumeration = name === "hiding";
      config.shares.push({
        name,
        path: name,
        acls: true,
        streams: true,
        followSymlinks: true,
        accessBasedEnumeration,
      });
    }
    writeFileSync(file, JSON.stringify(config));
  }
}

const PRIVATE: AclOptions = { inherit: "off", allow: ["cert:writer=full"] };
const EXT4_MAGIC = 0xef53;

describe("work on many files of a share with ACLs", function () {
  this.timeout(240_000);
  let at: AclShares;
  let anna: Session;
  let ben: Session;
  let said: string[];

  const local = (path: string) => join(at.folder, path);
  const write = (...paths: string[]) => {
    for (const path of paths) {
      mkdirSync(dirname(local(path)), { recursive: true });
      writeFileSync(local(path), "text");
    }
  };
  const sessionOf = (name: Name) =>
    connect({ nodes: [at.grpcAddress], tls: at.pems(name), deadlineMs: WITHIN_MS });
  const context = (): CliContext => ({
    ...makeContext({ endpoints: at.grpcAddress, timeout: "60s" }, {}),
    tls: at.pems("writer"),
    out: () => {},
    say: (text) => void said.push(text),
  });
  const bensRead = (path: string) =>
    ben
      .readFile(`office:/${path}`)
      .next()
      .then(
        () => "read",
        (error: unknown) => ErrorCode[HoldfastError.from(error).code],
      );

  before(async () => {
    at = new AclShares(true);
    await at.start();
    [anna, ben] = [await sessionOf("writer"), await sessionOf("reader")];
    await anna.mkdir("office:/private");
    await anna.mkdir("office:/private/reviews");
    for (const name of ["pay", "reviews/ben"]) await anna.writeFile(`office:/private/${name}`, "secret");
    said = [];
    assert.equal(await acl(context(), "office:/private", PRIVATE), 0);
  });
  beforeEach(() => void (said = []));
  after(async () => {
    await anna?.close();
    await ben?.close();
    await at.stop();
  });

  describe("files acl", () => {
    it("follows no symbolic link, and names a file with hard links", async () => {
      await anna.mkdir("office:/team");
      symlinkSync("../private/reviews", local("office/team/directory"));
      symlinkSync("../private/pay", local("office/team/file"));
      assert.equal(await acl(context(), "office:/team", { allow: ["cert:reader=read"] }), 0);
      linkSync(local("office/private/pay"), local("office/team/second"));
      assert.equal(await acl(context(), "office:/team", { allow: ["cert:reader=modify"] }), 3);
      assert.match(said.join(), /hard links.*office:\/team\/second$/);
      // A link that is named is followed, and inherits where it leads.
      assert.equal(await acl(context(), "office:/team/directory", { inherit: "on" }), 0);
      for (const path of ["private/pay", "private/reviews/ben"])
        assert.equal(await bensRead(path), "ACCESS_DENIED");
    });

    it("closes the files that clients create and move meanwhile, and follows no link that takes a name", async () => {
      await anna.mkdir("office:/scans");
      for (const name of ["done", "inbox"]) await anna.mkdir(`office:/scans/${name}`);
      for (const name of ["inbox/moved", "gone", "swapped"])
        await anna.writeFile(`office:/scans/${name}`, "scan");
      await anna.writeFile("office:/outside", "open");
      const meanwhile: Record<string, () => Promise<unknown>> = {
        "office:/scans/gone": () => anna.remove("office:/scans/gone"),
        "office:/scans/inbox": async () => {
          await anna.rename("office:/scans/inbox/moved", "office:/scans/done/moved");
          await anna.mkdir("office:/scans/later", { files: [{ name: "new", content: Buffer.from("scan") }] });
          await anna.writeFile("office:/scans/new", "scan");
        },
        "office:/scans/swapped": async () => {
          await anna.remove("office:/scans/swapped");
          symlinkSync("../outside", local("office/scans/swapped"));
        },
      };
      const session = {
        securityDescriptor: (file: string) => anna.securityDescriptor(file),
        async open(...[file, options]: Parameters<Session["open"]>) {
          await meanwhile[file]?.();
          delete meanwhile[file];
          return anna.open(file, options);
        },
      } as Session;
      const sid = (await anna.lookUpAccounts(["cert:writer"]))[0]?.sid ?? "";
      const edit = {
        grants: [{ allow: true, sid, mask: access.all }],
        removed: [],
        thisOnly: false,
        inherits: false,
      };
      const wanted = editAcl(
        decodeDescriptor(await anna.securityDescriptor("office:/scans")),
        edit,
        true,
        null,
      );
      assert.deepEqual(
        [...(await setAclOfTree(session, "office:/scans", true, wanted)), ...Object.keys(meanwhile)],
        [],
      );
      for (const name of ["done/moved", "later/new", "new"])
        assert.equal(await bensRead(`scans/${name}`), "ACCESS_DENIED", name);
      assert.equal(await bensRead("outside"), "read");
    });

    it("goes on in a directory that is renamed meanwhile, and names no hard link that follows its directory", async () => {
      write("office/before/local");
      linkSync(local("office/before/local"), local("office/before/second"));
      assert.equal(await acl(context(), "office:/before", { allow: ["cert:operator=read"] }), 0);
      await anna.writeFile("office:/before/stored", "text");
      let renamed: Promise<void> | undefined;
      const session = {
        open: (...args: Parameters<Session["open"]>) => anna.open(...args),
        async securityDescriptor(file: string) {
          await (renamed ??= ben.rename("office:/before", "office:/after"));
          return anna.securityDescriptor(file);
        },
      } as Session;
      const wanted = decodeDescriptor(await anna.securityDescriptor("office:/private"));
      assert.deepEqual([...(await setAclOfTree(session, "office:/before", true, wanted))], []);
      assert.equal(await bensRead("after/stored"), "ACCESS_DENIED");
    });

    it("finishes a tree of a local program that it closes to its caller", async () => {
      write("office/handed/sub/a");
      await anna.writeFile("office:/handed/sub/b", "text");
      assert.equal(
        await acl(context(), "office:/handed", { inherit: "off", allow: ["cert:operator=full"] }),
        0,
      );
      for (const name of ["a", "b"]) assert.equal(await bensRead(`handed/sub/${name}`), "ACCESS_DENIED");
    });

    it("changes no owner for an edit that it rejects", async () => {
      write("office/owned");
      const before = await anna.securityDescriptor("office:/owned");
      await assert.rejects(
        acl(context(), "office:/owned", { owner: "cert:writer", remove: ["Everyone"] }),
        /inherits/,
      );
      assert.deepEqual(await anna.securityDescriptor("office:/owned"), before);
    });

    it("tells an ACL that ext4 cannot keep from a full disk, also when a stream's id no longer fits", async function () {
      const { type, bsize } = statfsSync(at.folder);
      if (type !== EXT4_MAGIC || bsize !== 4096) return this.skip();
      const isLimit = { code: ErrorCode.LIMIT_EXCEEDED, message: /would have \d+ bytes; ext4 has 4096/ };
      const allow = Array.from({ length: 120 }, (_, i) => `S-1-5-21-1-2-3-${1000 + i}=read`);
      await anna.writeFile("office:/long", "");
      await assert.rejects(acl(context(), "office:/long", { allow }), {
        ...isLimit,
        message: /^office:\/long: with a security descriptor of \d+ bytes/,
      });
      const system = (await extendedAttributes()) ?? assert.fail();
      // Other attributes take all room, in the inode too.
      let count = 0;
      for (const bytes of [1024, 64, 1])
        while (
          await system.set(local("office/long"), `user.${count++}`, Buffer.alloc(bytes)).then(
            () => true,
            () => false,
          )
        );
      await assert.rejects(anna.open("office:/long/.holdfast-streams/s", { disposition: "create" }), isLimit);
    });
  });

  it("get -r and put -r enter no link, at the source or at the target", async () => {
    write(
      "office/tree/sub/a",
      "office/beside/b",
      "here/elsewhere/c",
      "here/source/out/b",
      "here/source/file",
      "here/source/kept",
    );
    symlinkSync("../beside", local("office/tree/out"));
    symlinkSync("../beside/b", local("office/tree/file"));
    symlinkSync("..", local("office/tree/sub/loop"));
    assert.equal(await getTree(context(), "office:/tree", local("here/copy")), 0);
    assert.deepEqual(readdirSync(local("here/copy"), { recursive: true, encoding: "utf8" }).sort(), [
      "file",
      "sub",
      "sub/a",
    ]);
    assert.equal(said.filter((line) => /symbolic link to a directory/.test(line)).length, 2);

    rmSync(local("here/copy/sub"), { recursive: true });
    symlinkSync("../elsewhere", local("here/copy/sub"));
    assert.equal(await getTree(context(), "office:/tree", local("here/copy")), 3);
    assert.deepEqual(readdirSync(local("here/elsewhere")), ["c"]);

    for (const name of ["out/b", "file"]) writeFileSync(local(`here/source/${name}`), "overwritten");
    assert.equal(await putTree(context(), local("here/source"), "office:/tree"), 3);
    assert.equal(readFileSync(local("office/beside/b"), "utf8"), "text");
    assert.ok(existsSync(local("office/tree/kept")));
  });

  it("get -r and put -r leave out what is removed meanwhile", async () => {
    write("office/busy/a", "office/busy/gone/b", "office/busy/left", "here/busy/a", "here/busy/left");
    const session = {
      stat: (path: string) => anna.stat(path),
      list(path: string) {
        if (path.endsWith("gone")) rmSync(local("office/busy/gone"), { recursive: true });
        return anna.list(path);
      },
    } as Session;
    assert.deepEqual(
      (await remoteEntries(session, "office:/busy")).map(({ path }) => path),
      ["", "a", "left"],
    );
    // The notice of a link comes between the walk and the copy.
    for (const [top, run] of [
      ["office/busy", (each: CliContext) => getTree(each, "office:/busy", local("here/got"))],
      ["here/busy", (each: CliContext) => putTree(each, local("here/busy"), "office:/put")],
    ] as const) {
      symlinkSync(".", local(`${top}/link`));
      assert.equal(await run({ ...context(), say: () => rmSync(local(`${top}/left`), { force: true }) }), 0);
    }
    assert.deepEqual([readdirSync(local("here/got")), readdirSync(local("office/put"))], [["a"], ["a"]]);
  });

  it("SMB finds a file by its name only where a listing has it", async () => {
    for (const name of ["hidden", "shown"]) await anna.writeFile(`hiding:/${name}`, "text");
    await acl(context(), "hiding:/hidden", PRIVATE);
    const client = await at.smb("reader");
    await client.connectTree("hiding");
    assert.deepEqual([await list(client, "", "hidden"), await list(client, "", "shown")], [[], ["shown"]]);
    const { file } = await client.create("", { ...OPEN_DIRECTORY, access: access.readAttributes });
    assert.equal((await send(client, listRequest(file, "shown"))).status, STATUS_ACCESS_DENIED);
  });

  it("the audit log has one true result for each file", async () => {
    const files = ["a", "secret"].map((name) => ({ name, content: Buffer.from("text") }));
    await anna.mkdir("office:/audited", { files });
    await assert.rejects(
      anna.mkdir("office:/audited", { files: [{ name: "never", content: Buffer.from("") }] }),
    );
    await acl(context(), "office:/audited/secret", PRIVATE);
    symlinkSync("audited", local("office/shortcut"));
    assert.deepEqual(
      [...(await ben.readFiles("office:/shortcut", ["a", "secret", "missing"])).keys()],
      ["a"],
    );
    await ben.writeFile("office:/shortcut/b", "text");
    const session = await at.session("reader");
    await session.must({ remove: { share: "office", path: "audited", directory: true, tree: true } });
    await session.close();
    const lines = () =>
      at
        .audited()
        .filter(
          ({ path, action }) =>
            /^\/(audited|shortcut)/.test(path ?? "") && !/open-write|set-acl/.test(action),
        )
        .map(({ user, action, path, via, result }) =>
          [user, action, path, via, result].filter(Boolean).join(" "),
        );
    await until("they are written", WITHIN_MS, () => lines().length >= 10);
    assert.deepEqual(lines().sort(), [
      "reader delete /audited ok",
      "reader delete /audited/a ok",
      "reader delete /audited/b ok",
      "reader delete /audited/secret ok",
      "reader open-read /audited/a /shortcut/a ok",
      "reader open-read /audited/secret /shortcut/secret refused",
      "reader write /audited/b /shortcut/b ok",
      "writer mkdir /audited ok",
      "writer write /audited/a ok",
      "writer write /audited/secret ok",
    ]);
  });
});
