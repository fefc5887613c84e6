import assert from "node:assert/strict";
import { endUnfinished } from "../../src/filenode/effects/runs.js";
import { LogOracle } from "../simulation/log-oracle/log-oracle.js";
import { RemovalRule } from "../simulation/log-oracle/removal-rule.js";
import type { MemoryInode } from "../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { isRemoved } from "../../src/wire/paths.js";
import { repeats, seedsOr } from "../soak.js";
import { PosixCaller } from "./posix-caller.js";
import { withRealms } from "./realms.js";
import { guidOf, quiet, World } from "./world.js";

const share = "demo";
const desiredAccess = access.readData | access.writeData;

/** Two nodes on storage with quota realms, each with a POSIX client. `faults` are those of the second. */
async function start(faults?: MemoryFaults) {
  const world = new World();
  const findings: unknown[] = [];
  new LogOracle((error) => findings.push(error), [new RemovalRule()]).follow(world.coordinator.state);
  world.init();
  const node = (name: string, own?: MemoryFaults) =>
    world.start(name, { vfs: withRealms(new MemoryVfs(world.share, name, own)) });
  const [n1, n2] = [await node("n1"), await node("n2", faults)];
  const kept = (inode: MemoryInode = world.share.root): string[] =>
    [...(inode.names ?? [])].flatMap(([name, child]) => (isRemoved(name) ? name : kept(child)));
  return {
    world,
    node,
    n1,
    n2,
    kept,
    findings,
    one: await PosixCaller.at(n1, 1),
    two: await PosixCaller.at(n2, 2),
  };
}

describe("names that go while POSIX handles have their files open", () => {
  for (const top of ["plain", "quota", "subvolume"])
    for (const [how, request] of Object.entries({
      removal: { remove: { share, path: `${top}/d/f` } },
      rename: { rename: { share, path: `${top}/d/g`, targetPath: `${top}/d/f`, replace: true } },
    }))
      it(`a ${how} in a ${top} directory: before its outcome, a handle finds its file and is closed`, async () => {
        let release: (() => void) | undefined;
        let isArmed = false;
        const { n1, one, two, kept, findings } = await start((operation, path) => {
          if (!isArmed || operation !== "syncDirectory" || path !== `${top}/d`) return;
          isArmed = false;
          return new Promise((resolve) => (release = resolve));
        });
        for (const path of [top, `${top}/d`]) await n1.vfs.makeDirectory(path);
        for (const name of ["f", "g"])
          await (await n1.vfs.create(`${top}/d/${name}`)).write(0, Buffer.from(name));
        const open = await one.openFile(`${top}/d/f`, { desiredAccess });
        isArmed = true;
        const changed = two.change(request);
        await quiet();
        assert.ok(release);
        assert.equal(await one.read(open), "f");
        assert.equal((await one.locate(open.info?.fileId)).removed, true);
        await one.change({ close: { handle: open.handle ?? null } });
        assert.equal(kept().length, 1);
        release();
        await changed;
        await quiet();
        assert.deepEqual([kept(), findings], [[], []]);
      });

  it("a rename that the storage rejects leaves no hidden name", async () => {
    const { one, two, kept } = await start((operation, path) => {
      if (operation === "rename" && path === "f") throw new HoldfastError(ErrorCode.DISK_FULL, "full");
    });
    for (const path of ["f", "g"]) await one.openFile(path);
    await two.refused(ErrorCode.DISK_FULL, { rename: { share, path: "g", targetPath: "f", replace: true } });
    assert.deepEqual(kept(), []);
  });

  it("a directory is located while its rename has not reached the index", async () => {
    let isStuck = false;
    const { one, two } = await start((operation) =>
      isStuck && operation === "syncDirectory" ? new Promise(() => {}) : undefined,
    );
    for (const path of ["a", "a/b"]) await one.change({ makeDirectory: { share, path } });
    const { fileId } = await one.stat("a/b");
    isStuck = true;
    void two.ask({ rename: { share, path: "a", targetPath: "z" } });
    await quiet();
    assert.equal((await one.locate(fileId)).path, "z/b");
  });

  it("a call that waited in vain is sent again under its id, with the path that its file has now", async () => {
    let release = () => {};
    let isArmed = false;
    const { one, two } = await start((operation) => {
      if (!isArmed || operation !== "rename") return;
      isArmed = false;
      return new Promise((resolve) => (release = resolve));
    });
    await one.change({ makeDirectory: { share, path: "a" } });
    const expected = { directoryId: (await one.stat("a")).fileId ?? "" };
    isArmed = true;
    const renamed = two.change({ rename: { share, path: "a", targetPath: "z" } });
    await quiet();
    const request = one.requestId();
    const made = one.refused(
      ErrorCode.STALE_FILE_ID,
      { makeDirectory: { share, path: "a/new" }, expected },
      { request },
    );
    await quiet();
    release();
    await Promise.all([renamed, made]);
    await one.must({ makeDirectory: { share, path: "z/new" }, expected }, { request });
  });

  for (const seed of seedsOr(1, repeats(4, 200)))
    it(`random calls and failovers come to what a model of POSIX says, seed ${seed}`, async () => {
      const prng = new Prng([seed, 11, 12, 13]);
      const { world, node, n1, n2, one, two, kept, findings } = await start();
      const nodes = [n1, n2];
      interface File {
        content: string;
      }
      const names = new Map<string, File>();
      const handles = new Set<{ client: PosixCaller; open: v1.IOpenReply; file: File }>();
      let directory = "d";
      await one.change({ makeDirectory: { share, path: directory } });
      const pathOf = (name: string) => name.replace("*", directory);
      for (let step = 0; step < 80; step++) {
        const client = prng.pick([one, two]);
        const [from = "", to = ""] = [0, 1].map(() => prng.pick(["a", "b", "*/a", "*/b"]));
        const [path, targetPath, file] = [pathOf(from), pathOf(to), names.get(from)];
        const held = handles.size > 0 ? prng.pick([...handles]) : undefined;
        const action = prng.pick([
          "open",
          "open",
          "remove",
          "rename",
          "rename",
          "link",
          "close",
          "move",
          "kill",
        ]);
        if (action === "open" || file === undefined) {
          const open = await client.openFile(path, { desiredAccess, createGuid: guidOf(`open ${step}`) });
          const opened = file ?? { content: `file ${step}` };
          if (file === undefined) await client.write(open, 0, opened.content);
          names.set(from, opened);
          handles.add({ client, open, file: opened });
        } else if (action === "remove") {
          await client.change({ remove: { share, path } });
          names.delete(from);
        } else if (action === "rename") {
          await client.change({ rename: { share, path, targetPath, replace: true } });
          if (names.get(to) !== file) names.set(to, file).delete(from);
        } else if (action === "link" && !names.has(to)) {
          await client.change({ link: { share, path, targetPath } });
          names.set(to, file);
        } else if (action === "close" && held) {
          await held.client.change({ close: { handle: held.open.handle ?? null } });
          handles.delete(held);
        } else if (action === "move") {
          await client.change({ rename: { share, path: directory, targetPath: `d${step}` } });
          directory = `d${step}`;
        } else if (action === "kill") {
          const [dead, living] = prng.chance(0.5) ? nodes : nodes.reverse();
          assert.ok(dead && living);
          world.kill(dead);
          await quiet();
          for (const each of [one, two])
            if (each.servedBy === dead.name) assert.equal((await each.resume(living)).error ?? null, null);
          nodes[0] = await node(dead.name);
        }
        if (held === undefined || !handles.has(held)) continue;
        const { stat } = await held.client.must({ stat: { handle: held.open.handle ?? null } });
        const links = [...names.values()].filter((each) => each === held.file).length;
        assert.deepEqual(
          [await held.client.read(held.open), stat?.info?.linkCount],
          [held.file.content, links],
          `step ${step}`,
        );
      }
      for (const client of [one, two]) await client.must({ closeSession: {} });
      await quiet();
      for (const each of nodes) endUnfinished(each.node.core);
      await quiet();
      assert.deepEqual([kept(), findings], [[], []]);
    });
});
