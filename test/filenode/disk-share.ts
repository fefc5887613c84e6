import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realRandom } from "../../src/runtime/index.js";
import type { ShareFeatures } from "../../src/vfs/api.js";
import { openShare } from "../../src/vfs/open-share.js";
import type { OpenedShare } from "../../src/vfs/shares/monitor-env.js";
import { TestClient, World } from "./world.js";

/** For each test of the enclosing suite: an empty directory, served by two nodes, and a client at each. */
export function useDiskShare(features: ShareFeatures) {
  const opened: OpenedShare[] = [];
  let root = "";
  beforeEach(() => {
    root = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-share-")));
  });
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((share) => share.close()));
    rmSync(root, { recursive: true });
  });
  return {
    at: (...path: string[]) => join(root, ...path),
    async start(more: ShareFeatures = features) {
      const world = new World();
      world.init();
      const node = async (name: string) => {
        const vfs = await openShare({ path: root, ...more }, realRandom);
        opened.push(vfs);
        return world.start(name, { vfs, features: more });
      };
      const [n1, n2] = [await node("n1"), await node("n2")];
      return {
        world,
        n1,
        n2,
        alice: await TestClient.make(1).open(n1),
        bob: await TestClient.make(2).open(n2),
      };
    },
  };
}
