import assert from "node:assert/strict";
import fc from "fast-check";
import { ShareChanges } from "../../../src/filenode/files/share-changes.js";
import { DeferredCommands } from "../../../src/filenode/commit/queue.js";
import { Watch } from "../../../src/protocols/smb/watch.js";
import { v1 } from "../../../src/wire/index.js";
import { quiet, World } from "../../filenode/world.js";
import { seedOr } from "../../soak.js";
import { namesIn, notifyRequest, OPEN_DIRECTORY, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const { EFFECT_CREATE, EFFECT_DELETE, EFFECT_LINK, EFFECT_RENAME, EFFECT_TRUNCATE } = v1.EffectKind;
const BYTES = 65_536;

const share = fc.constantFrom("s", "s", "s", "t");
const pathOf = (minLength: number) =>
  fc.array(fc.constantFrom("a", "ab"), { minLength, maxLength: 3 }).map((names) => names.join("/"));
const anyEffect = fc.record({
  kind: fc.constantFrom(EFFECT_CREATE, EFFECT_DELETE, EFFECT_LINK, EFFECT_RENAME, EFFECT_TRUNCATE),
  share,
  path: pathOf(1),
  targetPath: pathOf(1),
  directory: fc.boolean(),
});

describe("SMB: many watches", () => {
  it("a change visits only the watches of its directory", async () => {
    const server = await new SmbWorld().server();
    const { node } = server;
    const subscribe = node.onChange.bind(node);
    let visits = 0;
    node.onChange = (listener, scope) =>
      subscribe((change) => {
        visits += 1;
        listener(change);
      }, scope);
    const anna = await client(server);
    const watches = [];
    for (let i = 0; i < 20; i++) {
      const { file } = await anna.create(`d${i}`, { ...OPEN_DIRECTORY, disposition: 2 });
      watches.push(send(anna, notifyRequest(file)));
    }
    await quiet();
    // The first change after a watch has begun tells its scope.
    await anna.create("elsewhere");
    await quiet();
    visits = 0;
    await anna.create("d7\\new");
    assert.deepEqual(namesIn((await watches[7])?.body ?? assert.fail()), ["new"]);
    assert.equal(visits, 1);
  });

  it("a watch reports with its scope what it would if it heard of every change", async () => {
    const world = new World();
    const deferred = new DeferredCommands(world.coordinator.client(), world.time.runtime(1).scheduler, 0);
    const anyCase = fc.record({
      watched: fc.record({ share, path: pathOf(0), watchTree: fc.boolean() }),
      effects: fc.array(anyEffect, { maxLength: 12 }),
      deleted: fc.record({ share, path: pathOf(1) }),
    });
    const property = fc.asyncProperty(anyCase, async ({ watched, effects, deleted }) => {
      const changes = new ShareChanges(deferred);
      const watches = [true, false].map((isScoped) => {
        const { watchTree } = watched;
        const watch = new Watch(watched.share, {
          filter: 0xfff,
          bufferBytes: BYTES,
          watchTree,
          aclMode: "off",
        });
        changes.listen(
          (change) => watch.onChange(change),
          () => (isScoped ? watch.scope() : null),
        );
        watch.setPath(watched.path);
        return watch;
      });
      for (const { path, targetPath, ...effect } of effects) {
        // No file has the name of a directory.
        const suffix = effect.directory ? "" : ".txt";
        changes.ended({ ...effect, path: path + suffix, targetPath: targetPath + suffix });
      }
      changes.goes(deleted);
      const results = watches.map((watch) => watch.next(BYTES, { cancelled: false, onCancel: null }));
      for (const watch of watches) watch.close();
      assert.deepEqual(await results[0], await results[1]);
    });
    await fc.assert(property, { seed: seedOr(1), numRuns: 1_000 });
  });
});
