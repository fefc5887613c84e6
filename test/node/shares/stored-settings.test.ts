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
import { OLDEST_LEVEL } from "../../../src/wire/oldest-version.js";

describe("a change of a share", () => {
  const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };

  let proposed = "";
  let path = "";
  beforeEach(() => (path = mkdtempSync(join(tmpdir(), "holdfast-share-"))));
  afterEach(() => rmSync(path, { recursive: true }));

  /** The error of `shares set`; empty if the change was proposed. */
  function set(settings: object): Promise<string> {
    const shares = [{ name: "plans", path }];
    const config = checkConfig(
      { name: "n1", data: "data", cluster: { id: "c", members: [member] }, shares },
      "/",
    );
    const replica = {
      state: { cluster: () => ({ level: OLDEST_LEVEL, shares: [] }) },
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
    const request = { action: "set", name: "plans", settings: JSON.stringify(settings) };
    return new Promise((resolve) => change({ request } as never, (error) => resolve(error?.details ?? "")));
  }

  it("marks its fields as changed, which no request can do itself", async () => {
    assert.equal(await set({ hidden: true }), "");
    assert.ok(proposed.includes("$changed"));
    assert.match(await set({ $changed: [] }), /there is no field \$changed/);
  });

  it("stores only a valid mode for new files", async () => {
    for (const newFileMode of ["0600", "660", 640]) assert.equal(await set({ modes: true, newFileMode }), "");
    for (const newFileMode of ["077", "0755", 0o660, true])
      assert.match(await set({ modes: true, newFileMode }), /newFileMode.* a mode such as 0600/);
  });
});
