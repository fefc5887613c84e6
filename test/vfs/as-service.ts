/** Sets attributes in the share at the first argument as a user who is not root, and prints what the file has after each step. */
import type { VfsAttributes } from "../../src/vfs/api.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";

const NOBODY = 65_534;
const [root = "", steps = ""] = process.argv.slice(2);
const vfs = await PosixVfs.open(root);
if (process.getuid?.() === 0) process.setuid?.(NOBODY);
await (await vfs.create("f")).close();
const seen = [];
for (const step of JSON.parse(steps) as VfsAttributes[]) {
  await vfs.setAttributes("f", step);
  const stat = await vfs.stat("f");
  seen.push({ readOnly: stat?.readOnly, marks: stat?.marks ?? 0 });
}
await vfs.close();
console.log(JSON.stringify(seen));
