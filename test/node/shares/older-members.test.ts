import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { handleUnaryCall } from "@grpc/grpc-js";
import { checkConfig } from "../../../src/node/config.js";
import { Rights } from "../../../src/node/rights.js";
import { shareHandlers, type SharesAdminParts } from "../../../src/node/shares/shares-admin.js";
import { realClock } from "../../../src/runtime/index.js";
import { nullLog } from "../../../src/runtime/null.js";

describe("a change of a share while members of an older release run", () => {
  const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };

  let proposed = "";
  let path = "";
  beforeEach(() => (path = mkdtempSync(join(tmpdir(), "holdfast-share-"))));
  afterEach(() => rmSync(path, { recursive: true }));

  /** The error of `shares set`; empty if the change was proposed. */
  function set(version: number, inFile: object, settings: object, action = "set"): Promise<string> {
    const shares = [{ name: "plans", path, ...inFile }];
    const config = checkConfig(
      { name: "n1", data: "data", cluster: { id: "c", members: [member] }, shares },
      "/",
    );
    const replica = {
      state: { cluster: () => ({ level: version, shares: [] }) },
      readBarrier: async () => 0,
      propose: async (command: object) => ((proposed = JSON.stringify(command)), {}),
    } as unknown as SharesAdminParts["replica"];
    const parts = {
      config,
      replica,
      rights: new Rights(config, nullLog),
      clock: realClock,
      timeoutMs: 1_000,
    };
    const change = shareHandlers(parts)["ChangeShare"] as handleUnaryCall<object, object>;
    const request = { action, name: "plans", settings: JSON.stringify(settings) };
    return new Promise((resolve) => change({ request } as never, (error) => resolve(error?.details ?? "")));
  }

  it("stores no setting that they do not know", async () => {
    for (const settings of [
      { networks: [] },
      { encrypt: true },
      { hidden: false },
      { acceptOverlap: true },
      { nfs: [{ from: "192.0.2.0/24", as: "anonymous" }] },
    ]) {
      assert.match(await set(9, {}, settings), /too old for the setting/);
      // The definition would take it over from the file.
      assert.match(await set(9, settings, { leases: "read" }), /too old for the setting/);
      assert.equal(await set(10, {}, settings), "");
    }
    assert.equal(await set(9, {}, { leases: "read" }), "");
  });

  it("marks no field as changed, and drops no definition", async () => {
    for (const version of [10, 11]) {
      await set(version, {}, { hidden: true });
      assert.equal(proposed.includes("$changed"), version === 11);
    }
    assert.match(await set(10, {}, { $changed: [] }), /there is no field \$changed/);
    assert.match(await set(10, {}, {}, "reset"), /too old to give a share back/);
  });

  it("stores neither modes nor a secure export", async () => {
    const secure = { nfs: [{ from: "192.0.2.0/24", as: "anonymous", secure: true }] };
    for (const settings of [{ modes: true }, { modes: false }, secure]) {
      assert.match(await set(10, {}, settings), /too old for modes/);
      assert.equal(await set(11, settings, { hidden: true }), "");
    }
  });

  it("stores no mode for new files", async () => {
    const settings = { modes: true, newFileMode: "0600" };
    assert.match(await set(11, {}, settings), /too old for the setting newFileMode/);
    for (const newFileMode of ["0600", "660", 640])
      assert.equal(await set(12, {}, { ...settings, newFileMode }), "");
    for (const newFileMode of ["077", "0755", 0o660, true])
      assert.match(await set(12, {}, { ...settings, newFileMode }), /newFileMode.* a mode such as 0600/);
  });

  it("stores no read-only export, which they would not serve", async () => {
    const settings = { nfs: [{ from: "192.0.2.0/24", as: "anonymous", readOnly: true }] };
    assert.match(await set(10, {}, settings), /too old for read-only exports/);
    assert.match(await set(10, settings, { hidden: true }), /too old for read-only exports/);
    assert.equal(await set(11, {}, settings), "");
  });
});
