import assert from "node:assert/strict";
import { Subject } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import type { AclMode } from "../../src/filenode/api.js";
import { Watch } from "../../src/protocols/smb/watch.js";
import { STATUS_NOTIFY_ENUM_DIR } from "../../src/protocols/smb/wire/status.js";

describe("names on a share with ACLs", () => {
  it("are in a change notification only if the watched handle may list them", async () => {
    const isNamed = async (aclMode: AclMode, path: string) => {
      const watch = new Watch("s", { filter: 0xfff, bufferBytes: 1024, watchTree: true, aclMode });
      watch.setPath("");
      watch.onChange({ action: "added", share: "s", path, target: "", directory: false });
      const { status, data } = await watch.next(1024, { cancelled: false, onCancel: () => {} });
      assert.equal(status === STATUS_NOTIFY_ENUM_DIR, data.length === 0);
      return data.length > 0;
    };
    const named = (mode: AclMode) => Promise.all([isNamed(mode, "a"), isNamed(mode, "private/a")]);
    assert.deepEqual(await named("off"), [true, true]);
    assert.deepEqual(await named("on"), [true, false]);
    assert.deepEqual(await named("access-based"), [false, false]);
  });

  it("of other clients' open files are shown to operators alone", () => {
    const policy = {
      isMember: () => false,
      isConfigured: () => false,
      isOperator: (name: string) => name === "operator",
      mayUse: () => true,
      hasFilePermissions: (share: string) => share === "office",
    };
    const shownTo = (name: string, share: string) => {
      const view = new View(new Subject(name, "", policy), () => ["office", "plain"]);
      const handle = { share, path: "secret", principal: "anna" };
      return [
        view.has(handle),
        view.hasEvent({ effect: { share, path: "secret" } }),
        view.mayRead(`${share}:secret`),
      ];
    };
    assert.deepEqual(shownTo("ben", "office"), [false, false, false]);
    assert.deepEqual(shownTo("anna", "office"), [true, false, false]);
    assert.deepEqual(shownTo("operator", "office"), [true, true, true]);
    assert.deepEqual(shownTo("ben", "plain"), [true, true, true]);
  });
});
