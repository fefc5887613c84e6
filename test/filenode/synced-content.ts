import { Prng } from "../../src/testing/sim/prng.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import type { World } from "./world.js";

/** What a file holds once all is lost that was not fsynced; null: it is gone. */
export async function syncedContent({ share }: World, path: string): Promise<string | null> {
  share.powerCut(Object.assign(new Prng([1, 2, 3, 4]), { below: () => 0 }));
  const vfs = new MemoryVfs(share, "reader");
  if ((await vfs.stat(path)) === null) return null;
  return Buffer.from(await (await vfs.open(path, { write: false })).read(0, 100)).toString();
}
