import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { completionFor } from "../../src/cli/completion.js";
import { siteSchema } from "../../src/cli/deploy/plan.js";
import { buildProgram } from "../../src/cli/program.js";

describe("completion", () => {
  const program = buildProgram();

  /** What bash offers behind these words. */
  const offered = (...words: string[]): string[] => {
    const script = `${completionFor("bash", program)}
      COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _holdfast; printf '%s\\n' "\${COMPREPLY[@]}"`;
    return execFileSync("bash", ["-c", script, "bash", "holdfast", ...words], { encoding: "utf8" })
      .trim()
      .split("\n");
  };

  it("knows the commands and options at each place, past options and names", () => {
    assert.deepEqual(offered("sta"), ["status"]);
    assert.deepEqual(offered("members", "pro"), ["promote"]);
    assert.deepEqual(offered("members", "add", "n4", "--g"), ["--grpc"]);
    assert.deepEqual(offered("-o", "wide", "snapshot", "re"), ["restore"]);
    assert.deepEqual(offered("nodes", "--endp"), ["--endpoints"]);
  });

  it("offers values where one is due, and no flags", () => {
    assert.deepEqual(offered("init", "--storage", ""), siteSchema.shape.storage.options);
    assert.deepEqual(offered("shares", "list", "-o", ""), ["table", "wide", "json", "yaml"]);
    assert.deepEqual(offered("--output", "=", "j"), ["json"]);
    assert.deepEqual(offered("files", "acl", "--inherit", "="), ["on", "off"]);
    assert.deepEqual(offered("completion", "z"), ["zsh"]);
    for (const flag of ["--mount", "--name"]) assert.deepEqual(offered("init", flag, ""), [""]);
  });

  it("is there for each shell, with every command", () => {
    for (const shell of ["bash", "zsh", "fish"])
      for (const { name } of program.commands.map((each) => ({ name: each.name() })))
        assert.ok(completionFor(shell, program)?.includes(name), `${shell} knows ${name}`);
    assert.equal(completionFor("toString", program), undefined);
  });
});
