import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { watchdogClient } from "../../src/node/watchdog.js";
import { watchdogSocket, type NodeWord } from "../../src/watchdog/protocol.js";
import type { NodeConfig } from "../../src/node/config.js";
import type { Replica } from "../../src/replica/api.js";
import { realRandom } from "../../src/runtime/index.js";
import { until } from "../until.js";

/** Any file system that is not known as a local one stands for NFS. */
const REMOTE = "/proc";

describe("the shares that a companion has to sync", function () {
  this.timeout(120_000);

  it("include one that was mounted after the node's start", async () => {
    const data = mkdtempSync(join(tmpdir(), "holdfast-companion-"));
    const [late, local] = [join(data, "late"), data];
    const mount = (target: string) => {
      rmSync(late, { force: true });
      symlinkSync(target, late);
    };
    let word: NodeWord | null = null;
    const watchdog = createServer((socket) =>
      createInterface(socket).on("line", (line) => (word = JSON.parse(line) as NodeWord | null)),
    );
    await new Promise<void>((resolve) => watchdog.listen(watchdogSocket(data), resolve));
    const config = { name: "n1", data, shares: [{ path: late }, { path: local }] };
    const replica = { state: { members: () => [] } };
    mount(local);
    const node = watchdogClient(config as unknown as NodeConfig, replica as unknown as Replica, realRandom);
    const registers = async (target: string, writesBack: readonly string[]) => {
      mount(target);
      node.begin();
      await until(`the companion is to sync [${writesBack.join()}]`, 60_000, () => {
        assert.deepEqual(word?.writesBack, writesBack);
        return true;
      });
    };
    try {
      await registers(local, []);
      await registers(REMOTE, [late]);
      await registers(local, []);
    } finally {
      node.leave();
      await new Promise((resolve) => watchdog.close(resolve));
      rmSync(data, { recursive: true });
    }
  });
});
