import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { itInSoak } from "../soak.js";
import {
  freeBasePort,
  installNode,
  needRegistry,
  newDirectory,
  NEWEST_NODE,
  root,
  succeed,
  Up,
} from "./npm.js";

const { engines } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  engines: { node: string };
};
/** The oldest is what package.json names. */
const VERSIONS = [`${engines.node.replace(">=", "")}.0`, NEWEST_NODE];

describe("the oldest and the newest Node", function () {
  this.timeout(600_000);
  let directory: string;

  before(async function () {
    if (process.platform !== "linux" || process.arch !== "x64") this.skip();
    await needRegistry(this);
    directory = newDirectory();
  });
  after(() => {
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
  });

  // In CI the newest runs in every test of the Debian package.
  for (const version of VERSIONS)
    (version === NEWEST_NODE ? itInSoak : it)(
      `Node ${version}: a cluster starts, and a file survives the death of its owner`,
      async () => {
        const home = join(directory, version);
        mkdirSync(home);
        const node = await installNode(home, version);
        assert.match(await succeed(home, node, "--version"), new RegExp(`^v${version}\\b`));
        const port = await freeBasePort();
        const up = new Up(home, node, [join(root, "bin/holdfast.js"), "up", "--base-port", String(port)]);
        try {
          await up.untilReady();
          const addresses = [0, 1, 2].map((i) => `127.0.0.1:${port + i}`);
          const program = join(root, "dist/test/package/failover-program.js");
          const said = await succeed(home, node, program, join(home, "data"), ...addresses);
          assert.match(said, /^262144 bytes are the same/);
        } finally {
          await up.stop();
        }
      },
    );
});
