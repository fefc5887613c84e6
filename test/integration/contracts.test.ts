/** Go compiles every contract in leaders.test.ts, where it has built gRPC already. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandsWith, hasOtherLanguages, PYTHON, pythonStubs, root, shellIn } from "./leader-programs.js";

describe("the contracts", function () {
  this.timeout(600_000);
  let directory = "";
  before(function () {
    if (!hasOtherLanguages()) this.skip();
    directory = mkdtempSync(join(tmpdir(), "holdfast-contracts-"));
    cpSync(join(root, "proto"), join(directory, "proto"), { recursive: true });
  });
  after(() => directory && rmSync(directory, { recursive: true, force: true }));

  it("compile in Java, where those of locks and keys are four files", async () => {
    const [classPath] = commandsWith("javac").split("\n");
    const generate = (into: string, contracts: string) =>
      `mkdir ${into}; protoc -I proto --java_out=${into} --grpc_out=${into} --plugin=protoc-gen-grpc=/usr/bin/grpc_java_plugin ${contracts}`;
    await shellIn(directory, generate("few", "holdfast/v1/locks.proto holdfast/v1/keys.proto"));
    assert.equal(readdirSync(join(directory, "few/holdfast/v1")).length, 4);
    const compile =
      "javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -proc:none -g:none -d classes all/holdfast/v1/*.java";
    await shellIn(directory, `${classPath}\n${generate("all", "proto/holdfast/v1/*.proto")}\n${compile}`);
  });

  it("load in Python", async () => {
    await pythonStubs(directory);
    const modules = readdirSync(join(root, "proto/holdfast/v1")).map((name) =>
      name.replace(".proto", "_pb2_grpc"),
    );
    await shellIn(directory, `PYTHONPATH=stubs ${PYTHON} -c 'from holdfast.v1 import ${modules.join()}'`);
  });
});
