import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import {
  chmodSync,
  closeSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { Metadata } from "@grpc/grpc-js";
import { changePermissions } from "../../src/admin/tree/permissions.js";
import { restore } from "../../src/admin/tree/restore.js";
import { type Found, labelsOf, nameOf, OperatorTree } from "../../src/admin/tree/tree.js";
import { move, remove } from "../../src/cli/commands/files.js";
import { changeShare } from "../../src/cli/commands/shares.js";
import { openOperatorSession, openSession } from "../../src/cli/connect.js";
import { type CliContext, makeContext } from "../../src/cli/context.js";
import { acl } from "../../src/cli/files/acl.js";
import { chmod, chown, listLong, mkdirOwned, restoreFile } from "../../src/cli/files/as-operator.js";
import { useSecurity } from "../../src/admin/endpoint.js";
import { clientSecurity } from "../../src/client/connection/grpc-network.js";
import { AS_OPERATOR } from "../../src/wire/caller.js";
import { noSecurity } from "../../src/wire/channels.js";
import { v1 } from "../../src/wire/index.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { OneNode } from "../node/shares/one-node.js";
import { until } from "../until.js";

describe("an operator's commands for files", function () {
  this.timeout(120_000);
  let node: OneNode;
  let shares: object[];
  let chief: CliContext;
  let tree: OperatorTree;
  let said: string[] = [];
  let snapshots = 0;

  const stored = (path: string) => join(node.directory, "storage", path);
  const contextOf = (name: string): CliContext => {
    const pem = (file: string) => readFileSync(join(node.directory, "certs", file));
    const tls = { ca: pem("ca.crt"), cert: pem(`${name}.crt`), key: pem(`${name}.key`) };
    const note = (text: string) => void said.push(text);
    return { ...makeContext({ endpoints: `localhost:${node.ports.grpc}` }, {}), tls, out: note, say: note };
  };
  const shown = async (file: string) => {
    const { uid, gid, mode } = labelsOf(await tree.find(file));
    return `${uid}:${gid} ${mode.toString(8)}`;
  };
  const write = (...paths: string[]) => {
    for (const path of paths) {
      mkdirSync(join(stored(path), ".."), { recursive: true });
      writeFileSync(stored(path), path);
    }
  };
  /** The nodes' own directory changes all the time. */
  const snapshot = async (share: string, prefix = "") => {
    const name = `@GMT-2026.01.${10 + snapshots++}-00.00.00`;
    const copy = node.mkdir("copy");
    const names = readdirSync(stored(share)).filter((each) => each !== ".holdfast");
    execFileSync("cp", ["-a", ...names, copy], { cwd: stored(share) });
    renameSync(copy, stored(`${share}-snapshots/${prefix}${name}`));
    await until("the snapshot is listed", WITHIN_MS, async () => {
      for await (const each of tree.session.list(`${share}:/.holdfast-snapshots`))
        if (each.name === name) return true;
      return false;
    });
    return name;
  };
  /** A tree that lets the test act before each change, as a user might. */
  const watched = (before: (request: v1.IFileRequest) => unknown) =>
    new (class extends OperatorTree {
      override async change(request: v1.IFileRequest) {
        await before(request);
        return super.change(request);
      }
    })(tree.session);
  const setStream = async (file: string, content: string) => {
    const handle = await tree.session.open(`${file}/.holdfast-streams/tag`, { disposition: "create" });
    await handle.write(0, Buffer.from(content));
    await handle.close();
  };
  const streamOf = async (file: string) => {
    const handle = await tree.session.open(`${file}/.holdfast-streams/tag`, { access: "read" });
    const content = await handle.read(0, 100);
    await handle.close();
    return String(Buffer.from(content));
  };
  /** All that a restore has to keep, but for content. */
  const inventory = async (entry: Found): Promise<object[]> => {
    const { size, modifiedMs, modifiedTicks, attributes, linkCount, posix, directory } = entry.info;
    const descriptor = Buffer.from(await tree.session.securityDescriptor(nameOf(entry))).toString("hex");
    const all: object[] = [
      [
        entry.path,
        size,
        modifiedMs,
        modifiedTicks,
        attributes,
        linkCount,
        posix?.fifo,
        labelsOf(entry),
        descriptor,
      ],
    ];
    if (directory) for await (const inside of tree.list(entry)) all.push(...(await inventory(inside)));
    return all;
  };

  before(async () => {
    node = new OneNode(true);
    const share = (name: string) => ({
      name,
      path: node.mkdir(name),
      streams: true,
      followSymlinks: true,
      snapshots: node.mkdir(`${name}-snapshots`),
    });
    shares = [
      { ...share("home"), modes: true, users: ["user:anna"] },
      { ...share("office"), acls: true },
      share("plain"),
    ];
    for (const name of ["home", "plain"]) chmodSync(stored(name), 0o755);
    await node.start(shares, { audit: { file: "audit" } });
    chief = contextOf("chief");
    useSecurity(clientSecurity(chief.tls));
    tree = new OperatorTree(await openOperatorSession(chief, {}));
    const changeAnna = (change: object) => node.rpc("Admin/ChangeUser", { name: "anna", ...change });
    await changeAnna({ action: "set-ids", ids: { uid: 2001, gid: 100 } });
    await changeAnna({ action: "add-group", group: "staff" });
    await changeAnna({ action: "set-gid", group: "staff", gid: 3000 });
  });
  beforeEach(() => (said = []));
  after(async () => {
    await tree?.session.close({ deadlineMs: 500 });
    await node.stop();
    useSecurity(noSecurity);
  });

  it("make a user's home, show it, and are audited", async () => {
    await mkdirOwned(chief, "home:/anna", { owner: "anna" });
    await mkdirOwned(chief, "home:/team", { owner: "root:staff", mode: "2770" });
    assert.equal((await node.dav("PUT", "/home/anna/a")).status, 201);
    await listLong(chief, "home:/");
    assert.match(said.join("\n"), /^0700 +anna +100 +directory .* anna\n2770 +root +staff /m);
    await chmod(chief, "770", "home:/team", false);
    await mkdirOwned(chief, "home:/team/d", { owner: "root:staff", mode: "750" });
    assert.equal(await shown("home:/team/d"), "0:3000 2750");
    await chmod(chief, "00750", "home:/team/d", false);
    assert.equal(await shown("home:/team/d"), "0:3000 750");
    await chown(chief, "2002", "home:/anna", false);
    assert.equal((await node.dav("GET", "/home/anna/a")).status, 403);
    const line = /"user":"chief","asOperator":true.*"set-attributes".*"\/anna","details":{"uid":"2002"}/;
    await until("it is audited", WITHIN_MS, () =>
      line.test(readFileSync(join(node.directory, "audit"), "utf8")),
    );
  });

  it("rename and remove a home, if asked to use these rights", async () => {
    await mkdirOwned(chief, "home:/typo", { owner: "anna" });
    await assert.rejects(remove(chief, "home:/typo", true), /may not/);
    await move(chief, "home:/typo", "home:/gone", false, true);
    await remove(chief, "home:/gone", true, true);
    assert.doesNotMatch(readdirSync(stored("home")).join(), /typo|gone/);
  });

  it("reject what they cannot do, with the reason", async () => {
    const reasons = {
      ben: /no user "ben" has a uid/,
      ":x": /no group "x" has a gid/,
      "7:": /no user "7"/,
      "4294967295": /too large/,
      ":": /not an owner/,
      "a:b:c": /not an owner/,
    };
    for (const [owner, why] of Object.entries(reasons))
      await assert.rejects(chown(chief, owner, "home:/", false), why);
    await assert.rejects(chmod(chief, "700", "office:/", false), /lacks the setting modes/);
    await assert.rejects(restoreFile(chief, "home:/never", {}), /no snapshot has home:\/never/);
    await assert.rejects(restoreFile(chief, "home:/a", { as: "../b" }), /cannot be restored as/);
  });

  it("change a tree, but nothing that its links lead to", async () => {
    write("home/t/d/own", "home/other/secret");
    symlinkSync("../other", stored("home/t/link"));
    linkSync(stored("home/other/secret"), stored("home/t/planted"));
    linkSync(stored("home/t/d/own"), stored("home/t/twin"));
    const outside = () => Promise.all(["home:/other", "home:/other/secret"].map(shown));
    const before = await outside();
    await chown(chief, "2002:100", "home:/t/link", false);
    assert.equal(await chown(chief, "root", "home:/t", true), 3);
    assert.match(said.join("\n"), /t\/link was skipped: .* would lend the rights of its new owner.*--links/s);
    assert.equal(await shown("home:/t/link"), "2002:100 777");
    said = [];
    assert.equal(await chown(chief, "anna:staff", "home:/t", true, true), 3);
    assert.match(said.join("\n"), /links that now lend the rights of their new owner: 1/);
    assert.equal(await chmod(chief, "u=rwX,go=", "home:/t", true), 3);
    assert.match(said.join("\n"), /t\/planted was skipped: it may have a hard link outside/);
    assert.deepEqual(await Promise.all(["d", "twin", "link"].map((name) => shown(`home:/t/${name}`))), [
      "2001:3000 700",
      "2001:3000 600",
      "2001:3000 777",
    ]);
    await assert.rejects(chown(chief, "anna", "home:/t/link/secret", false), /link/);
    await assert.rejects(chmod(chief, "777", "home:/t/link", false), /is not followed/);
    assert.deepEqual(await outside(), before);
  });

  it("leave a directory alone that takes the place of another during the walk", async () => {
    write("home/w/d/f", "home/victim/f");
    const before = await shown("home:/victim/f");
    const swapping = watched(({ setAttributes }) => {
      if (setAttributes?.path !== "w/d/f") return;
      renameSync(stored("home/w/d"), stored("home/away"));
      renameSync(stored("home/victim"), stored("home/w/d"));
    });
    const { skipped } = await changePermissions(swapping, "home:/w", { uid: 2001 }, true);
    assert.deepEqual(
      skipped.map(({ file }) => file),
      ["home:/w/d/f", "home:/w/d"],
    );
    assert.equal(await shown("home:/w/d/f"), before);
  });

  it("restore a directory as it was, and keep its files closed meanwhile", async () => {
    write("home/r/d/secret", "home/r/d/small", "home/r/sparse");
    const large = randomBytes(2_500_000);
    writeFileSync(stored("home/r/large"), large);
    truncateSync(stored("home/r/sparse"), 8 << 20);
    linkSync(stored("home/r/large"), stored("home/r/twin"));
    symlinkSync("../other", stored("home/r/link"));
    execFileSync("mkfifo", [stored("home/r/pipe")]);
    for (const file of ["home:/r/d", "home:/r/d/secret"]) await setStream(file, file);
    const { open } = await tree.change({
      open: {
        share: "home",
        path: "r/hidden",
        disposition: v1.Disposition.CREATE,
        desiredAccess: 2,
        fileAttributes: 2,
      },
    });
    await tree.change({ close: { handle: open?.handle ?? null } });
    await chown(chief, "2002:3000", "home:/r", true, true);
    await chmod(chief, "410", "home:/r/d/small", false);
    await chmod(chief, "2555", "home:/r/d", false);
    await chmod(chief, "400", "home:/r/d/secret", false);
    const before = await inventory(await tree.find("home:/r"));
    await snapshot("home");
    for (const name of ["r", ".holdfast-streams"]) rmSync(stored(`home/${name}`), { recursive: true });

    const statuses = new Set<number>();
    const reading = watched(async () => {
      for (const path of readdirSync(stored("home"), { recursive: true, encoding: "utf8" }))
        if (path.startsWith("r/d/")) statuses.add((await node.dav("GET", `/home/${path}`)).status);
    });
    assert.deepEqual((await restore(reading, "home:/r")).skipped, []);
    // One file may lose its temporary name while the test looks at another.
    statuses.delete(404);
    assert.deepEqual([...statuses], [403]);
    assert.deepEqual(await inventory(await tree.find("home:/r")), before);
    assert.ok(large.equals(readFileSync(stored("home/r/twin"))));
    assert.ok(statSync(stored("home/r/sparse")).blocks * 512 < 4 << 20);
    for (const file of ["home:/r/d", "home:/r/d/secret"]) assert.equal(await streamOf(file), file);
  });

  it("restore ACLs and their owners", async () => {
    const anna = contextOf("anna");
    const session = await openSession(anna, {});
    await session.mkdir("office:/p");
    for (const name of ["f", "g"]) await session.writeFile(`office:/p/${name}`, "text");
    await session.close();
    await acl(anna, "office:/p", { inherit: "off", allow: ["cert:anna=full"] });
    await setStream("office:/p/f", "red");
    const before = await inventory(await tree.find("office:/p"));
    await snapshot("office");
    rmSync(stored("office/p"), { recursive: true });
    assert.equal(await restoreFile(chief, "office:/p", {}), 0);
    assert.deepEqual(await inventory(await tree.find("office:/p")), before);
    assert.equal(await streamOf("office:/p/f"), "red");
  });

  it("give no access back that a directory's ACL has lost, but with --force", async () => {
    await tree.session.mkdir("office:/sales");
    await acl(chief, "office:/sales", { inherit: "off", allow: ["anna=modify", "cert:chief=full"] });
    await tree.session.mkdir("office:/sales/q1");
    await tree.session.writeFile("office:/sales/q1/f", "text");
    await snapshot("office");
    await acl(chief, "office:/sales", { remove: ["anna"] });
    for (const [force, status, says] of [
      [false, 403, "narrowed for .*anna, who had more access than the tree allows now"],
      [true, 200, "more access for .*anna"],
    ] as const) {
      rmSync(stored("office/sales/q1"), { recursive: true });
      assert.equal(await restoreFile(chief, "office:/sales/q1", { force }), 0);
      assert.match(said.at(-1) ?? "", new RegExp(`^warning: office:/sales/q1.*: ${says}$`));
      await tree.session.writeFile("office:/sales/q1/new", "text");
      for (const file of ["f", "new"])
        assert.equal((await node.dav("GET", `/office/sales/q1/${file}`)).status, status);
    }
  });

  it("make no replaced file more open, nor its copy under another name", async () => {
    write("home/m/plan");
    await chown(chief, "anna:staff", "home:/m/plan", false);
    await chmod(chief, "644", "home:/m/plan", false);
    await snapshot("home");
    await chmod(chief, "600", "home:/m/plan", false);
    await restoreFile(chief, "home:/m", { replace: true });
    assert.match(said.at(-1) ?? "", /^warning: home:\/m\/plan: narrowed for group staff, others, who/);
    await restoreFile(chief, "home:/m", { as: "m.old" });
    for (const file of ["m", "m.old"]) assert.equal(await shown(`home:/${file}/plan`), "2001:3000 600");
    await chown(chief, "2002", "home:/m/plan", false);
    await restoreFile(chief, "home:/m/plan", { replace: true });
    assert.equal(await shown("home:/m/plan"), "0:3000 600");
    await restoreFile(chief, "home:/m/plan", { replace: true, force: true });
    assert.equal(said.at(-1), "warning: home:/m/plan: more access for group staff, others, user anna");
    assert.equal(await shown("home:/m/plan"), "2001:3000 644");
  });

  it("put nothing into a directory of another name that is more open than the original", async () => {
    write("home/o/plans/pay");
    await chmod(chief, "755", "home:/o", true);
    await tree.session.mkdir("office:/o");
    await acl(chief, "office:/o", { inherit: "off", allow: ["anna=modify", "cert:chief=full"] });
    for (const each of ["plans", "plans/sub", "plans.old", "plans.old/sub"])
      await tree.session.mkdir(`office:/o/${each}`);
    for (const each of ["pay", "sub/pay"]) await tree.session.writeFile(`office:/o/plans/${each}`, each);
    for (const share of ["home", "office"]) await snapshot(share);

    await chmod(chief, "700", "home:/o/plans", false);
    mkdirSync(stored("home/o/plans.old"), 0o755);
    assert.equal(await restoreFile(chief, "home:/o/plans", { as: "plans.old" }), 3);
    assert.deepEqual(readdirSync(stored("home/o/plans.old")), []);

    await acl(chief, "office:/o/plans", { inherit: "off", remove: ["anna"] });
    for (const each of ["pay", "sub"]) rmSync(stored(`office/o/plans/${each}`), { recursive: true });
    assert.equal(await restoreFile(chief, "office:/o/plans", { as: "plans.old" }), 0);
    for (const each of ["pay", "sub/pay"])
      assert.equal((await node.dav("GET", `/office/o/plans.old/${each}`)).status, 403);
  });

  it("count a file that has another name by now as present, anywhere in its share", async () => {
    const names = ["renamed", "moved", "linked", "deleted", "similar"];
    write(...names.map((name) => `home/n/plans/${name}`), "home/n/safe/x");
    // A copy tells files apart by owner, size and time. The last has all three in common with the first.
    for (const [i, name] of names.entries()) utimesSync(stored(`home/n/plans/${name}`), 0, 1_000 + (i % 4));
    linkSync(stored("home/n/plans/linked"), stored("home/n/link"));
    await chown(chief, "anna:staff", "home:/n", true);
    await chmod(chief, "755", "home:/n", true);
    await snapshot("home");
    for (const each of ["plans/renamed", "link", "safe"]) await chmod(chief, "700", `home:/n/${each}`, false);
    renameSync(stored("home/n/plans/renamed"), stored("home/n/plans/renamed-2026"));
    renameSync(stored("home/n/plans/moved"), stored("home/n/safe/moved"));
    for (const each of ["linked", "deleted", "similar"]) rmSync(stored(`home/n/plans/${each}`));
    await restoreFile(chief, "home:/n/plans", {});
    assert.match(said.at(-1) ?? "", /narrowed for group staff, others/);
    for (const each of ["renamed", "moved", "linked", "similar"])
      assert.equal(await shown(`home:/n/plans/${each}`), "2001:3000 700", each);
    assert.equal(await shown("home:/n/plans/deleted"), "2001:3000 755");
  });

  it("restore a small file by one change, beside any name, from a snapshot by the storage's name", async () => {
    const names = Array.from({ length: 40 }, (_, i) => `f${i + 10}`);
    write(...names.map((name) => `plain/n/${name}`));
    const name = await snapshot("plain", "nightly-");
    rmSync(stored("plain/n"), { recursive: true });
    node.mkdir("plain/n");
    let changes = 0;
    await restore(
      watched(() => changes++),
      "plain:/n",
      { snapshot: `nightly-${name}` },
    );
    assert.equal(changes, names.length);
    const [before, after] = [`plain:/.holdfast-snapshots/${name}`, "plain:"].map(async (top) => {
      const { createdMs, createdTicks, modifiedMs, modifiedTicks } = (await tree.find(`${top}/n/f10`)).info;
      return [createdMs, createdTicks, modifiedMs, modifiedTicks];
    });
    assert.deepEqual(await after, await before);
    const temporary = `.restoring-${createHash("sha256").update("f10").digest("hex").slice(0, 16)}`;
    node.mkdir(`plain/n/${temporary}/inside`);
    assert.deepEqual((await restore(tree, "plain:/n", { replace: true })).skipped, []);
    assert.deepEqual(readdirSync(stored("plain/n")), [temporary, ...names]);
    for (const each of names)
      assert.equal(readFileSync(stored(`plain/n/${each}`), "utf8"), `plain/n/${each}`);
    const put = { share: "plain", path: "n/hers", onlyNew: true, restored: { posix: { uid: 0 } } };
    await assert.rejects((await node.session()).must({ put }), /only an operator's/);
  });

  it("read no hole, and can be cancelled within a file", async () => {
    const [size, middle] = [100 * 2 ** 30, 2 ** 35 + 5];
    write("plain/h/disk");
    const disk = openSync(stored("plain/h/disk"), "r+");
    writeSync(disk, "middle", middle);
    closeSync(disk);
    truncateSync(stored("plain/h/disk"), size);
    await snapshot("plain");
    rmSync(stored("plain/h/disk"));
    const cancel = new AbortController();
    const watcher = { signal: cancel.signal, onProgress: () => cancel.abort() };
    await assert.rejects(
      restore(new OperatorTree(tree.session, undefined, watcher), "plain:/h"),
      /cancelled/,
    );
    assert.deepEqual(readdirSync(stored("plain/h")), []);
    const steps: number[] = [];
    await restore(
      new OperatorTree(tree.session, undefined, { onProgress: ({ bytes }) => steps.push(bytes) }),
      "plain:/h",
    );
    assert.ok(steps.length < 40 && steps.at(-1) === size, steps.join());
    const [restored, text] = [openSync(stored("plain/h/disk"), "r"), Buffer.alloc(6)];
    readSync(restored, text, { position: middle });
    closeSync(restored);
    assert.deepEqual([String(text), statSync(stored("plain/h/disk")).size], ["middle", size]);
  });

  it("overwrite nothing unless told to, and complete a restore that broke off", async () => {
    write("plain/k/edited", "plain/k/lost");
    const first = await snapshot("plain");
    writeFileSync(stored("plain/k/edited"), "newer");
    rmSync(stored("plain/k/lost"));
    await snapshot("plain");
    const content = (name: string) => readFileSync(stored(`plain/k/${name}`), "utf8");
    let isCut = false;
    const cut = watched(({ rename }) => assert.ok(!(isCut ||= !!rename), "cut off"));
    await assert.rejects(restore(cut, "plain:/k/lost"), /cut off/);
    assert.match(readdirSync(stored("plain/k")).join(), /^\.restoring-\w+,edited$/);
    await restoreFile(chief, "plain:/k", { snapshot: first });
    assert.deepEqual(said, [`plain:/k: 1 restored from ${first}; 1 already existed`]);
    assert.deepEqual(readdirSync(stored("plain/k")), ["edited", "lost"]);
    await assert.rejects(restoreFile(chief, "plain:/k/edited", {}), /exists/);
    await restoreFile(chief, "plain:/k/edited", { snapshot: first, as: "old" });
    assert.deepEqual(["edited", "old"].map(content), ["newer", "plain/k/edited"]);
    await restoreFile(chief, "plain:/k/edited", { snapshot: first, replace: true });
    assert.equal(content("edited"), "plain/k/edited");

    const racing = watched(({ rename }) => rename && writeFileSync(stored("plain/k/late"), "hers"));
    await assert.rejects(restore(racing, "plain:/k/lost", { as: "late" }), /exists/);
    assert.equal(content("late"), "hers");
  });

  it("restore nothing into a link, or into a directory that has taken a private one's place", async () => {
    write("home/s/private/f");
    await chmod(chief, "700", "home:/s/private", false);
    await snapshot("home");
    rmSync(stored("home/s/private/f"));
    const swapping = watched(({ open }) => {
      if (open?.disposition !== v1.Disposition.CREATE) return;
      renameSync(stored("home/s/private"), stored("home/s/moved"));
      chmodSync(node.mkdir("home/s/private"), 0o755);
    });
    await assert.rejects(restore(swapping, "home:/s/private/f"), /moved or removed/);
    await assert.rejects(restoreFile(chief, "home:/s/private/f", {}), /lets more users in/);
    await chmod(chief, "700", "home:/s/private", false);
    await chown(chief, "anna", "home:/s/private", false);
    assert.equal(await restoreFile(chief, "home:/s", {}), 3);
    assert.deepEqual(readdirSync(stored("home/s/private")), []);
    assert.equal(await restoreFile(chief, "home:/s", { force: true }), 0);
    rmSync(stored("home/s/private"), { recursive: true });
    symlinkSync("moved", stored("home/s/private"));
    assert.equal(await restoreFile(chief, "home:/s", { force: true, replace: true }), 3);
    await assert.rejects(
      restoreFile(chief, "home:/s/private/f", { force: true }),
      /not a directory any more/,
    );
    assert.deepEqual(readdirSync(stored("home/s/moved")), []);
  });

  it("say who loses access by modes, and the advice of status takes no more", async () => {
    await changeShare(chief, "set", "plain", { modes: true });
    assert.match(said.join("\n"), /mode 0755, so other users cannot add.*no longer change.*act as nobody/s);
    await until("status advises it", WITHIN_MS, async () =>
      (await node.state()).warnings?.some((line) => /^share plain .*chmod 700/.test(line)),
    );
    chmodSync(stored("plain"), 0o700);
    assert.match(await shown("plain:/"), / 755$/);
    assert.equal((await node.dav("PROPFIND", "/plain/")).status, 207);
  });

  it("have their rights only for as long as the certificate is an operator's", async () => {
    await assert.rejects(chmod(contextOf("anna"), "777", "home:/", false), /is for operators/);
    // A node passes a unary call on with the client's metadata and its own certificate.
    const metadata = new Metadata();
    metadata.set(AS_OPERATOR, "1");
    const open = { clientGuid: randomBytes(16), protocolVersion: 1 };
    const info = await node.rpc<v1.ISessionInfo>("FileService/OpenSession", open, "n1", metadata);
    assert.deepEqual([info.shares?.includes("home"), tree.session.shares.includes("home")], [false, true]);

    const tls = { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key", operators: ["other"] };
    node.configure(shares, { audit: { file: "audit" }, tls });
    await until("the session is refused", WITHIN_MS, () =>
      tree.find("home:/").then(
        () => false,
        (error: Error) => /is for operators/.test(error.message),
      ),
    );
  });
});
