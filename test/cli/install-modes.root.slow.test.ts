import assert from "node:assert/strict";
import { chmodSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { file } from "../../src/cli/deploy/changes.js";
import type { Site } from "../../src/cli/deploy/plan.js";
import { openShares, shareDirectories } from "../../src/cli/deploy/share-directories.js";
import type { NodeConfig } from "../../src/node/config.js";
import { isRoot, SERVICE_ID, serviceDirectory } from "../service-user.js";

const ACCOUNT = { name: "holdfast-test", uid: SERVICE_ID, gid: SERVICE_ID };
const modeOf = (path: string) => statSync(path).mode & 0o777;

describe("the modes of what install makes", () => {
  let directory = "";
  before(function () {
    if (!isRoot) this.skip();
    directory = serviceDirectory("holdfast-modes-");
  });
  after(() => rmSync(directory, { recursive: true, force: true }));

  for (const creator of ["the service user", "root"])
    it(`a share with ACLs is closed to local users, if ${creator} creates it`, async () => {
      const mount = creator === "root" ? join(directory, "root's") : directory;
      mkdirSync(mount, { recursive: true, mode: 0o755 });
      const [office, plain] = [join(mount, "the office"), join(mount, "plain")];
      const shares = [
        { name: "office", path: office, acls: true },
        { name: "plain", path: plain },
      ];
      const config = { shares } as NodeConfig;
      for (const change of shareDirectories(config, { storage: "local", mount } as Site, ACCOUNT))
        await change.apply();
      assert.deepEqual([modeOf(office), modeOf(plain), statSync(office).uid], [0o700, 0o755, SERVICE_ID]);
      assert.deepEqual(openShares(config, ACCOUNT), []);
      chmodSync(office, 0o750);
      assert.match(
        openShares(config, ACCOUNT).join(),
        /^warning: share office .* mode 750.* chmod 700 '.*the office'$/,
      );
    });

  it("the copy of a replaced file is open to no more users than either version", async () => {
    for (const [before, mode, ofCopy] of [
      [0o644, 0o640, 0o640],
      [0o600, 0o644, 0o600],
    ] as const) {
      const path = join(directory, `file-${before}`);
      writeFileSync(path, "password", { mode: before });
      const wanted = { path, content: "another", mode, owner: { ...ACCOUNT, uid: 0 } };
      for (const change of file(wanted)) await change.apply();
      assert.deepEqual([modeOf(path), modeOf(`${path}.old`), statSync(path).gid], [mode, ofCopy, SERVICE_ID]);
      assert.deepEqual(file(wanted), []);
    }
  });
});
