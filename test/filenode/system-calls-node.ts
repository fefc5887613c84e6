/** Run under strace: a file node on the directory in argv[2]. It announces each operation by a system call that names it. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DEFER_MS, DELEGATE_AFTER } from "../../src/filenode/options.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { smbOperations } from "../protocols/smb/operations.js";
import { client as smbClient, smbServer } from "../protocols/smb/world.js";
import { until } from "../until.js";
import { gated } from "./gated.js";
import { openBelow } from "./open-below.js";
import { quiet, TestClient, World } from "./world.js";

const root = process.argv[2] ?? "";
const share = "demo";
const CONCURRENT = 16;

const world = new World();
world.init();
const node = await world.start("n1", {
  vfs: gated(await PosixVfs.open(root), 3),
  deferMs: DEFER_MS,
  delegateAfter: DELEGATE_AFTER,
});
const client = await TestClient.make(1).open(node);
await node.node.core.swept;

const call = (request: v1.IFileRequest, slot = 0) =>
  client.must(request, { request: client.requestId(slot) });
const close = ({ handle }: v1.IOpenReply) => call({ close: { handle: handle ?? null } });

async function traced(name: string, operation: () => Promise<unknown>): Promise<void> {
  existsSync(join(root, "..", `begin ${name}`));
  await operation();
  // What follows the response counts too.
  world.time.advance(100);
  await quiet();
  await Promise.all(node.node.core.effects.running.values().map(({ end }) => end));
  await until("all is closed", 60_000, () => openBelow(root).length === 0);
  existsSync(join(root, "..", "end"));
}

for (const [depth, directory] of [
  [1, "a"],
  [6, "a/b/c/d/e/f"],
] as const) {
  mkdirSync(join(root, directory), { recursive: true });
  writeFileSync(join(root, directory, "old"), "content");
  const at = (name: string) => `${directory}/${name}`;
  await traced(`create ${depth}`, async () =>
    close(await client.openFile(at("new"), { disposition: v1.Disposition.CREATE })),
  );
  await traced(`read ${depth}`, async () => {
    const open = await client.openFile(at("old"), {
      disposition: v1.Disposition.OPEN,
      desiredAccess: access.readData,
    });
    await client.read(open, 0, 7);
    await close(open);
  });
  await traced(`rename ${depth}`, () =>
    call({ rename: { share, path: at("new"), targetPath: at("renamed") } }),
  );
  await traced(`delete ${depth}`, () => call({ remove: { share, path: at("renamed") } }));
  await traced(`mkdir ${depth}`, () => call({ makeDirectory: { share, path: at("made") } }));
}

const server = smbServer({ name: "n1", runtime: world.time.runtime(77), node: node.node }, 0);
const smb = smbOperations(await smbClient(server, "anna", 2));
mkdirSync(join(root, "smb"));
for (const [operation, run] of Object.entries(smb)) {
  // The first operations in a directory get its delegation.
  for (let i = 0; i <= DELEGATE_AFTER; i++) {
    const name = `${operation}-${i}`;
    writeFileSync(join(root, "smb", name), "content");
    await traced(`${operation} ${i === DELEGATE_AFTER ? "under a delegation" : `SMB ${i}`}`, () =>
      run(`smb\\${name}`),
    );
  }
}

// A session's first operation has no delegation.
for (const [i, operation] of (Object.keys(smb) as (keyof typeof smb)[]).entries()) {
  const path = `a/b/c/d/e/f/${operation}`;
  writeFileSync(join(root, path), "content");
  const run = smbOperations(await smbClient(server, "anna", 3 + i))[operation];
  await traced(`${operation} without a delegation`, () => run(path.replaceAll("/", "\\")));
}

await traced("concurrent", () =>
  Promise.all(
    Array.from({ length: CONCURRENT }, (_, i) =>
      call({ makeDirectory: { share, path: `a/at-once-${i}` } }, i),
    ),
  ),
);

const deep = (depth: number) => Array.from({ length: depth }, () => `deep${depth}`).join("/");
for (const depth of [20, 40]) mkdirSync(join(root, deep(depth)), { recursive: true });
for (const depth of [20, 40]) {
  const path = deep(depth);
  await traced(`case ${depth}`, () =>
    client.must({ stat: { share, path: path.toUpperCase(), ignoreCase: true } }),
  );
}
process.exit(0);
