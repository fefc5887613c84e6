import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { build, version } from "../../src/runtime/version.js";
import { isInstalled } from "../lab/processes.js";
import { sharedDeb } from "./deb.js";
import { freeBasePort, needRegistry, newDirectory, NEWEST_NODE, root, succeed, Up } from "./npm.js";

describe("the Debian package", function () {
  this.timeout(600_000);
  let directory = "";
  let deb: string;
  const at = (path: string) => join(directory, "tree", path);
  const field = async (name: string) => (await succeed(directory, "dpkg-deb", "--field", deb, name)).trim();
  /** Arguments for `env`: the command, on a PATH without Node.js. */
  const alone = (...args: string[]) => [
    `PATH=${join(directory, "bin")}`,
    "HOLDFAST_CONTEXT=",
    "holdfast",
    ...args,
  ];
  const holdfast = (...args: string[]) => succeed(directory, "env", ...alone(...args));

  before(async function () {
    if (!isInstalled("dpkg-shlibdeps")) {
      console.log("      SKIPPED: the package needs: apt-get install dpkg-dev");
      this.skip();
    }
    await needRegistry(this);
    directory = newDirectory();
    deb = await sharedDeb();
    await succeed(directory, "dpkg-deb", "--extract", deb, "tree");
    mkdirSync(join(directory, "bin"));
    for (const path of ["/bin/readlink", at("usr/bin/holdfast")])
      symlinkSync(path, join(directory, "bin", basename(path)));
  });
  after(() => directory && rmSync(directory, { recursive: true }));

  it("is named for its version, and needs Debian's libraries but no Node.js", async () => {
    assert.equal(basename(deb), `holdfast_${version}_${await field("Architecture")}.deb`);
    const depends = await field("Depends");
    assert.match(depends, /libc6 \(>= [\d.]+\).*libstdc\+\+6 \(>= [\d.]+\)/);
    assert.doesNotMatch(depends, /node/);
  });

  it(`has Node.js ${NEWEST_NODE}, names it, and depends on the libatomic that it needs`, async () => {
    const packed = (
      await succeed(directory, at("usr/lib/holdfast/node"), "-p", "process.versions.node")
    ).trim();
    assert.equal(packed.split(".")[0], NEWEST_NODE);
    assert.ok((await field("Description")).includes(`Node.js ${packed}.`));
    assert.match(await field("Depends"), /\blibatomic1\b/);
  });

  it("has a maintainer's address and a changelog as Debian asks, and the kill of its unit", async () => {
    assert.match(await field("Depends"), /\bprocps\b/);
    const maintainer = await field("Maintainer");
    assert.match(maintainer, /^[\w ]+ <\S+@\S+>$/);
    const changelog = await succeed(
      directory,
      "dpkg-parsechangelog",
      "-l",
      at("usr/share/doc/holdfast/changelog.gz"),
    );
    for (const line of [`Version: ${await field("Version")}`, `Maintainer: ${maintainer}`])
      assert.ok(changelog.split("\n").includes(line), changelog);
  });

  it("is built with a warning from the day after the end of life of its Node.js", async () => {
    const { endOfLifeWarning } = (await import(join(root, "scripts/deb/end-of-life.mjs"))) as {
      endOfLifeWarning: (version: string, now: Date) => string | null;
    };
    assert.equal(endOfLifeWarning("22.1.0", new Date("2027-04-30T23:59Z")), null);
    assert.match(
      endOfLifeWarning("22.1.0", new Date("2027-05-01")) ?? "",
      /Node\.js 22\.1\.0.*make deb NODE=/,
    );
    assert.equal(endOfLifeWarning("99.0.0", new Date("2027-05-01")), null);
  });

  it("has only files below /usr, which belong to root and which all may read, and no node on the PATH", async () => {
    const listing = (await succeed(directory, "dpkg-deb", "--contents", deb)).trim().split("\n").slice(1);
    const expected = /^([-d]rwxr-xr-x|-rw-r--r--|lrwxrwxrwx) root\/root .* \.\/usr\//;
    assert.deepEqual(
      listing.filter((line) => !expected.test(line)),
      [],
    );
    assert.deepEqual(readdirSync(at("usr/bin")).sort(), ["holdfast", "holdfast-companion"]);
  });

  it("has the manual, completions, and the licences of Node.js and of each dependency", () => {
    for (const path of [
      "doc/holdfast/docs/operating/setting-up.md",
      "man/man1/holdfast.1.gz",
      "man/man1/holdfast-install.1.gz",
      "man/man5/holdfast-cluster.yaml.5.gz",
      "bash-completion/completions/holdfast",
      "zsh/vendor-completions/_holdfast",
      "fish/vendor_completions.d/holdfast.fish",
    ])
      assert.ok(readFileSync(at(`usr/share/${path}`)).length > 0, path);
    const copyright = readFileSync(at("usr/share/doc/holdfast/copyright"), "utf8");
    assert.match(copyright, /Copyright Node\.js contributors/);
    const { dependencies, optionalDependencies } = JSON.parse(
      readFileSync(join(root, "package.json"), "utf8"),
    ) as Record<string, Record<string, string>>;
    for (const [name, exact] of Object.entries({ ...dependencies, ...optionalDependencies }))
      assert.ok(copyright.includes(`\n${name} ${exact}\n`), name);
    assert.ok(!existsSync(at("usr/lib/holdfast/node_modules/mocha")));
  });

  it("has dependencies that load, and native code for this system only", async () => {
    const program = at("usr/lib/holdfast");
    const native = readdirSync(program, { recursive: true, encoding: "utf8" }).filter((path) =>
      path.endsWith(".node"),
    );
    assert.deepEqual(
      native.filter((path) => /darwin|win32|musl/.test(path)),
      [],
    );
    const loading = `const { dependencies, optionalDependencies } = require("./package.json");
      if (process.arch !== "x64") delete optionalDependencies["@salto-io/rocksdb"];
      for (const name in { ...dependencies, ...optionalDependencies }) import(name);`;
    await succeed(program, "./node", "-e", loading);
  });

  it("runs a cluster and makes a debug bundle, without another Node.js", async () => {
    assert.equal(await holdfast("--version"), `${build}\n`);
    assert.equal(await holdfast("version"), `${version}\n`);
    const port = await freeBasePort();
    const up = new Up(directory, "env", alone("up", "--base-port", String(port)));
    try {
      await up.untilReady();
      assert.match(up.output, /^ {2}holdfast status/m);
      const cluster = ["--endpoints", `127.0.0.1:${port}`];
      await holdfast(...cluster, "files", "put", at("usr/lib/holdfast/LICENSE"), "demo:/licence");
      assert.match(await holdfast(...cluster, "files", "cat", "demo:/licence"), /^MIT License/);
      for (const name of ["tar", "gzip"]) symlinkSync(`/bin/${name}`, join(directory, "bin", name));
      assert.match(await holdfast(...cluster, "debug", "bundle", "bundle.tgz"), /\d+ files/);
    } finally {
      await up.stop();
    }
  });
});
