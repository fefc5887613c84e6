import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { NODE_FLAGS } from "../../src/node/process-settings.js";
import { packagePath } from "../../src/runtime/package-path.js";

describe("the flags of Node.js", () => {
  for (const [file, line] of [
    ["deploy/holdfast.service", /^ExecStart=\S+node (.*?) \//m],
    ["deploy/Dockerfile", /^ENTRYPOINT (.*)/m],
  ] as const)
    it(`are the same in ${file} as in holdfast up`, () => {
      const [, command = ""] = line.exec(readFileSync(packagePath(file), "utf8")) ?? [];
      assert.deepEqual(command.match(/--[\w=-]+/g), NODE_FLAGS);
    });
});
