import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { checkConfig } from "../../src/node/config.js";
import { NODE_EXIT } from "../../src/runtime/exit-codes.js";

const deployed = (name: string) => readFileSync(new URL(`../../../deploy/${name}`, import.meta.url), "utf8");
const words = (unit: string, key: string) =>
  [...deployed(unit).matchAll(new RegExp(`^${key}=(.*)`, "gm"))].flatMap(([, value = ""]) =>
    value.split(" "),
  );

describe("the files of deploy/", () => {
  it("start a node and its companion also when a mount fails, and do not stop them with it", () => {
    for (const unit of ["holdfast.service", "holdfast-companion.service"])
      assert.deepEqual(words(unit, "(?:Requires|RequiresMountsFor|Requisite|BindsTo|PartOf)"), []);
    assert.ok(words("holdfast.service", "After").includes("remote-fs.target"));
  });

  it("make systemd look at no mount before a start, and leave openat2 on", () => {
    for (const unit of ["holdfast.service", "holdfast-companion.service", "holdfast-backup.service"]) {
      assert.deepEqual(words(unit, "ProtectSystem"), ["full"]);
      assert.deepEqual(words(unit, "(?:\\w+Paths|RestrictSUIDSGID|DynamicUser)"), []);
    }
  });

  it("do not restart a node that needs an operator, as after a failed fsync", () => {
    const { usage, dataDamaged, dataUnwritable, diskFailed } = NODE_EXIT;
    assert.deepEqual(words("holdfast.service", "RestartPreventExitStatus").map(Number), [
      usage,
      dataDamaged,
      dataUnwritable,
      diskFailed,
    ]);
  });

  it("configure TLS, with named operators", () => {
    const { tls, insecure } = checkConfig(parse(deployed("n1.yaml")), "/etc/holdfast");
    assert.deepEqual([tls?.operators, insecure], [["admin"], false]);
  });
});
