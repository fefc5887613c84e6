import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFile,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import { makeContext } from "../../src/cli/context.js";
import * as names from "../../src/cli/commands/files.js";
import { attrib } from "../../src/cli/files/attrib.js";
import { get } from "../../src/cli/files/get.js";
import { put } from "../../src/cli/files/put.js";
import { getTree, putTree } from "../../src/cli/files/tree.js";
import { connect, HoldfastError } from "../../src/client/index.js";
import { bin, type Ended, ended, TestCluster, until } from "./cluster.js";

/** `holdfast files` as people type it, on one cluster. */
describe("the command line's files", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let directory: string;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-files-"));
    cluster = await TestCluster.start();
    // What all members are able to do is known a moment after they serve.
    await until("content is put whole", 60_000, async () => {
      const session = await connect({ nodes: cluster.endpoints.split(",") });
      const { putsWhole } = session;
      await session.close();
      return putsWhole;
    });
  });

  after(async () => {
    await cluster.destroy();
    rmSync(directory, { recursive: true });
  });

  const files = (...args: string[]): Promise<Ended> => cluster.cli("files", ...args);
  const context = () => {
    const quiet = () => undefined;
    return { ...makeContext({ endpoints: cluster.endpoints }, {}), out: quiet, say: quiet };
  };
  const local = (name: string, content: string): string => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const fine = async (...args: string[]): Promise<string> => {
    const ended = await files(...args);
    assert.equal(ended.code, 0, `${args.join(" ")}: ${ended.stderr}`);
    return ended.stdout;
  };
  const rejected = async (why: RegExp, ...args: string[]): Promise<void> => {
    const ended = await files(...args);
    assert.equal(ended.code, 1, `${args.join(" ")}: ${ended.stdout}`);
    assert.match(ended.stderr, why);
  };

  it("are put whole or not at all, two at once and beside readers", async () => {
    const size = 6_000_000;
    const a = local("a", "a".repeat(size));
    const b = local("b", "b".repeat(size));
    await fine("put", a, "demo:/both");
    for (let round = 0; round < 3; round++) {
      const back = join(directory, `back-${round}`);
      await Promise.all([
        fine("put", a, "demo:/both"),
        fine("put", b, "demo:/both"),
        fine("get", "demo:/both", back),
      ]);
      for (const whole of [back, join(cluster.share, "both")]) {
        const text = readFileSync(whole, "latin1");
        assert.ok(text === "a".repeat(size) || text === "b".repeat(size), `${whole} is a mixture`);
      }
    }
    const session = await connect({ nodes: cluster.endpoints.split(",") });
    const broken = async function* () {
      yield Buffer.alloc(3_000_000, "c");
      throw new Error("the source broke");
    };
    await assert.rejects(session.writeFile("demo:/both", broken()), /the source broke/);
    await session.close();
    assert.notEqual(readFileSync(join(cluster.share, "both"), "latin1")[0], "c");
    await until("what was staged is swept", 30_000, async () =>
      readdirSync(join(cluster.share, ".holdfast")).every((name) => !name.startsWith("put-")),
    );
  });

  it("keep times, modes, holes and long names, there and back", async () => {
    const name = "n".repeat(255);
    const key = local(name, "secret");
    chmodSync(key, 0o710);
    const then = new Date(-157_766_400_000);
    utimesSync(key, then, then);
    await fine("put", key, "demo:/");
    assert.equal(statSync(join(cluster.share, name)).mode & 0o777, 0o710);
    mkdirSync(join(directory, "into"));
    await fine("get", `demo:/${name}`, join(directory, "into"));
    const back = statSync(join(directory, "into", name));
    assert.deepEqual([back.mode & 0o777, back.mtimeMs], [0o710, then.getTime()]);

    const image = local("image", "");
    truncateSync(image, 50_000_000);
    await fine("put", image, "demo:/image");
    await fine("get", "demo:/image", join(directory, "into"));
    for (const copy of [join(cluster.share, "image"), join(directory, "into", "image")]) {
      assert.equal(statSync(copy).size, 50_000_000);
      assert.ok(statSync(copy).blocks * 512 < 1_000_000, `${copy} has lost its holes`);
    }
  });

  it("are fetched into pipes and links as by cp, and keep the mode of what they replace", async () => {
    await fine("put", local("text", "text"), "demo:/text");
    const pipe = join(directory, "pipe");
    execFileSync("mkfifo", [pipe]);
    const reader = new Promise<string>((resolve, reject) =>
      readFile(pipe, "utf8", (error, text) => (error === null ? resolve(text) : reject(error))),
    );
    await fine("get", "demo:/text", pipe);
    assert.equal(await reader, "text");
    assert.ok(statSync(pipe).isFIFO());

    chmodSync(local("real", "old"), 0o640);
    symlinkSync("real", join(directory, "link"));
    await fine("get", "demo:/text", join(directory, "link"));
    assert.ok(lstatSync(join(directory, "link")).isSymbolicLink());
    assert.equal(readFileSync(join(directory, "real"), "utf8"), "text");
    assert.equal(statSync(join(directory, "real")).mode & 0o777, 0o640);
    assert.deepEqual(
      readdirSync(directory).filter((name) => name.endsWith(".part")),
      [],
    );
  });

  it("go as whole folders, and go on where a transfer was broken off", async () => {
    const tree = join(directory, "tree");
    mkdirSync(join(tree, "sub", "empty"), { recursive: true });
    for (const path of ["one", "sub/two", "sub/three"]) writeFileSync(join(tree, path), path);
    symlinkSync("one", join(tree, "link"));
    const put = await files("put", "-r", tree, "demo:/tree");
    assert.equal(put.code, 0, put.stderr);
    assert.match(put.stderr, /tree\/link is not a regular file or directory: skipped/);
    // As if it had been broken off before this one.
    rmSync(join(cluster.share, "tree/sub/two"));
    assert.match(await fine("put", "-r", tree, "demo:/tree"), /1 files.*2 already existed/);
    const back = join(directory, "tree-back");
    await fine("get", "-r", "demo:/tree", back);
    assert.match(await fine("get", "-r", "demo:/tree", back), /0 files.*3 already existed/);
    rmSync(join(tree, "link"));
    execFileSync("diff", ["-r", tree, back]);
    await rejected(/tree: the directory holds "one", "sub"/, "rm", "-d", "demo:/tree");
  });

  const TREES = [
    { verb: "put", copy: putTree, ends: (name: string) => [join(directory, name), `demo:/${name}`] as const },
    { verb: "get", copy: getTree, ends: (name: string) => [`demo:/${name}`, join(directory, name)] as const },
  ];
  const onDisk = (path: string) => path.replace("demo:", cluster.share);
  const modeOf = (...path: string[]) => (statSync(join(...path)).mode & 0o7777).toString(8);

  for (const { verb, copy, ends } of TREES)
    it(`keep modes and times of folders with ${verb} -r, also the second time`, async () => {
      const [source, target] = ends(`${verb}-modes/top`);
      const [from, to] = [onDisk(source), onDisk(target)];
      const modes = { "": "700", empty: "710", locked: "500", "locked/leaf": "750" };
      const paths = Object.keys(modes);
      const timesIn = (top: string) => paths.map((path) => Math.round(statSync(join(top, path)).mtimeMs));
      mkdirSync(join(to, ".."));
      chmodSync(join(to, ".."), 0o2775);
      for (const path of paths) mkdirSync(join(from, path), { recursive: true });
      writeFileSync(join(from, "locked/large"), Buffer.alloc(100_000, 1));
      writeFileSync(join(from, "locked/leaf/small"), "small");
      for (const [i, [path, mode]] of Object.entries(modes).entries()) {
        chmodSync(join(from, path), mode);
        utimesSync(join(from, path), new Date(), new Date((i - 1.5) * 100_000_250));
      }
      try {
        await copy(context(), source, target);
        assert.deepEqual(
          paths.map((path) => modeOf(to, path)),
          ["2700", "2710", "2500", "2750"],
        );
        assert.deepEqual(timesIn(to), timesIn(from));
        chmodSync(to, 0o755);
        writeFileSync(join(from, "locked/large"), "anew");
        await copy(context(), source, target);
        assert.deepEqual([modeOf(to), modeOf(to, "locked")], ["755", "2500"]);
        assert.deepEqual(timesIn(to), timesIn(from));
        execFileSync("diff", ["-r", from, to]);
      } finally {
        execFileSync("chmod", ["-R", "u+w", from, to]);
      }
    });

  const started = (...args: string[]) =>
    spawn(process.execPath, [bin, "--endpoints", cluster.endpoints, "files", ...args]);

  for (const { verb, copy, ends } of TREES)
    it(`go on after ${verb} -r was killed, without what had arrived`, async () => {
      const [source, target] = ends(`${verb}-killed`);
      const [from, to] = [onDisk(source), onDisk(target)];
      mkdirSync(from, 0o700);
      const small = ["a", "b", "c"];
      for (const name of small) writeFileSync(join(from, name), name);
      // Small files go first. This hole takes no room, and far longer than the kill.
      writeFileSync(join(from, "endless"), "");
      truncateSync(join(from, "endless"), 2 ** 38);
      const identities = () =>
        small.map((name) => statSync(join(to, name))).map(({ ino, ctimeMs }) => [ino, ctimeMs]);
      const child = started(verb, "-r", source, target);
      const end = ended(child);
      await until("the small files have arrived", 60_000, identities).finally(() => child.kill("SIGKILL"));
      assert.equal((await end).signal, "SIGKILL");
      assert.equal(modeOf(to), "700");
      assert.ok(!readdirSync(to).includes("endless"));
      const before = identities();
      // Under another name, so that nothing waits for the handle of the dead.
      writeFileSync(join(from, "rest"), "rest");
      rmSync(join(from, "endless"));
      let said = "";
      await copy({ ...context(), out: (text) => void (said += text) }, source, target);
      assert.match(said, /1 files.*3 already existed/);
      assert.deepEqual(identities(), before);
      execFileSync("diff", ["-r", from, to]);
    });

  it("are listed and fetched with a name that begins with a byte order mark", async () => {
    const [from, to] = [join(cluster.share, "marked-names"), join(directory, "marked-names")];
    mkdirSync(from);
    for (const name of ["\ufeffplan", "plan", "\ufeffalone"]) writeFileSync(join(from, name), name);
    await getTree(context(), "demo:/marked-names", to);
    execFileSync("diff", ["-r", from, to]);
  });

  it("are fetched into devices, and a full one is told in one line", async () => {
    writeFileSync(join(cluster.share, "for-devices"), "text");
    await get(context(), "demo:/for-devices", "/dev/null");
    const { code, stderr } = await files("get", "demo:/for-devices", "/dev/full");
    assert.equal(code, 1);
    assert.match(
      stderr,
      /^holdfast: DISK_FULL: \/dev\/full cannot be written: no space left on the device\n$/,
    );
    for (const device of ["/dev/null", "/dev/full"]) assert.ok(statSync(device).isCharacterDevice());
  });

  it("are read by get and cat with a handle that ends soon without them", async () => {
    writeFileSync(join(cluster.share, "long"), "");
    truncateSync(join(cluster.share, "long"), 2 ** 38);
    const readers = [started("cat", "demo:/long"), started("get", "demo:/long", "/dev/null")];
    const timeouts = await until("both have it open", 60_000, async () => {
      const { handles } = await askAny(
        { endpoints: cluster.endpoints.split(","), timeoutMs: 5_000 },
        "ListHandles",
        {},
      );
      const open = (handles ?? []).filter(({ path }) => path === "long");
      return open.length === 2 && open.map(({ timeoutMs }) => timeoutMs);
    }).finally(() => {
      for (const reader of readers) reader.kill("SIGKILL");
    });
    assert.deepEqual(timeouts, [5_000, 5_000]);
  });

  it("keep a read-only file until it is writable again", async () => {
    await fine("put", local("kept", "kept"), "demo:/kept");
    await fine("put", local("other", "other"), "demo:/other");
    assert.match(await fine("attrib", "--read-only", "demo:/kept"), /yes +demo:\/kept/);
    await rejected(/files attrib --writable demo:\/kept/, "rm", "demo:/kept");
    await rejected(/read-only/, "put", local("new", "new"), "demo:/kept");
    await rejected(/read-only/, "mv", "--replace", "demo:/other", "demo:/kept");
    assert.equal(await fine("cat", "demo:/kept"), "kept");
    assert.match(await fine("attrib", "--writable", "demo:/kept"), /no +demo:\/kept/);
    await fine("mv", "--replace", "demo:/other", "demo:/kept");
    assert.equal(await fine("cat", "demo:/kept"), "other");
  });

  describe("say in plain words what is in the way of", () => {
    const NOTHING =
      /^none: no such file or directory$|^demo:none: does not exist$|there is no directory "none"$/;
    const FILE = /file"?:? (it )?is a file|^file: already exists$/;
    const DIRECTORY =
      /^folder: (it is a directory|already exists)$|^folder is a directory|^demo:folder exists/;
    type Verb = readonly [verb: string, run: (path: string) => Promise<unknown>, other: string | null];
    /** `other`: a directory where the verb wants a file, or a file where it wants a directory. */
    const finding: readonly Verb[] = [
      ["cat", (path) => names.cat(context(), path), "folder"],
      ["get", (path) => get(context(), path, join(directory, "got")), "folder"],
      ["get -r", (path) => getTree(context(), path, join(directory, "got-tree")), "file"],
      ["ls", (path) => names.ls(context(), path), "file"],
      ["stat", (path) => names.stat(context(), path), null],
      ["rm", (path) => names.remove(context(), path, false), "folder"],
      ["rm -d", (path) => names.remove(context(), path, true), "file"],
      ["mv", (path) => names.move(context(), path, "demo:/moved", false), null],
      ["attrib", (path) => attrib(context(), path, { readOnly: true }), null],
    ];
    const making: readonly Verb[] = [
      ["put", (path) => put(context(), local("new", "new"), path), "folder"],
      ["put -r", (path) => putTree(context(), join(directory, "new-tree"), path), "file"],
      ["mv to", (path) => names.move(context(), "demo:/file", path, true), "folder"],
      ["mkdir", (path) => names.mkdir(context(), path), "file"],
    ];
    const says = (run: Promise<unknown>, words: RegExp) =>
      assert.rejects(run, (error) => {
        assert.ok(error instanceof HoldfastError);
        assert.match(error.message, words);
        return true;
      });

    before(async () => {
      mkdirSync(join(directory, "new-tree"));
      writeFileSync(join(directory, "new-tree", "a"), "a");
      await fine("put", local("file", "file"), "demo:/file");
      await fine("mkdir", "demo:/folder");
    });

    for (const [verb, run, other] of [...finding, ...making])
      it(verb, async () => {
        if (finding.some(([name]) => name === verb)) await says(run("demo:/none"), NOTHING);
        await says(run("demo:/file/below"), /"file" is a file, not a directory$/);
        if (other !== null) await says(run(`demo:/${other}`), other === "file" ? FILE : DIRECTORY);
      });
  });
});
