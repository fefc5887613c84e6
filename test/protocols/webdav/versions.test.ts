import assert from "node:assert/strict";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { ask } from "./ask.js";
import { AGES, append, begin, bodyOf, CHANGES, makeFile, OLD, overwrite, SIZE } from "./changing-file.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

describe("a file that is written while WebDAV reads it", function () {
  this.timeout(120_000);
  const copy = Reflect.get(PosixVfs.prototype, "copy");
  const open = Reflect.get(PosixVfs.prototype, "open");
  let world: DavWorld;
  let url: string;
  let path: string;

  before(async () => {
    world = await DavWorld.start("n1");
    url = `${world.nodes[0]?.url}/demo/file`;
    path = join(world.share, "file");
  });
  afterEach(() => void Object.assign(PosixVfs.prototype, { copy, open }));
  after(() => world.destroy());

  const get = (more = {}) => begin(url, { authorization: `Basic ${btoa(`anna:${PASSWORD}`)}`, ...more });

  function beforeEachRead(run: () => void): void {
    PosixVfs.prototype.open = async function (...args) {
      const file = await open.apply(this, args);
      const read = file.read.bind(file);
      file.read = (offset, length) => {
        run();
        return read(offset, length);
      };
      return file;
    };
  }

  for (const age of AGES)
    it(`breaks a GET off, also of a range (${age})`, async () => {
      for (const change of CHANGES) {
        makeFile(path, age);
        const responses = [await get(), await get({ range: "bytes=5-" })];
        change(path);
        for (const response of responses) await assert.rejects(bodyOf(response));
      }
    });

  it("comes as it was when another takes its name", async () => {
    makeFile(path, "old");
    const response = await get();
    writeFileSync(`${path}.new`, "new");
    renameSync(`${path}.new`, path);
    assert.ok((await bodyOf(response)).equals(OLD));
  });

  it("comes whole when it only grows, all the time", async () => {
    makeFile(path, "fresh");
    beforeEachRead(() => append(path));
    const body = await bodyOf(await get());
    assert.ok(body.length >= SIZE && body.equals(readFileSync(path).subarray(0, body.length)));
  });

  it("is not cut to the length that it had when it was opened", async () => {
    writeFileSync(path, "short");
    beforeEachRead(() => writeFileSync(path, "a longer content"));
    assert.equal((await ask("GET", url)).body, "a longer content");
  });

  it("is waited for when a takeover closes it for a moment", async () => {
    writeFileSync(path, "content");
    let reads = 0;
    beforeEachRead(() => {
      if (reads++ === 0) throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, "its holder is away");
    });
    assert.equal((await ask("GET", url)).body, "content");
  });

  it("is copied anew", async () => {
    makeFile(path, "old");
    PosixVfs.prototype.copy = function (...args) {
      overwrite(path, SIZE + 1_000);
      return copy.apply(this, args);
    };
    assert.equal((await ask("COPY", url, { headers: { destination: `${url}.copy` } })).status, 201);
    assert.ok(readFileSync(`${path}.copy`).equals(readFileSync(path)));
  });

  it("is not copied when it never rests", async () => {
    let round = 1;
    writeFileSync(path, "1");
    beforeEachRead(() => writeFileSync(path, Buffer.alloc(++round, round)));
    assert.equal((await ask("COPY", url, { headers: { destination: `${url}.never` } })).status, 423);
    assert.ok(!existsSync(`${path}.never`));
  });
});
