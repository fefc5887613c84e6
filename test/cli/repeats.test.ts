import assert from "node:assert/strict";
import type { Command } from "commander";
import { buildProgram } from "../../src/cli/program.js";

const commandsOf = (command: Command): Command[] =>
  command.commands.flatMap((each) => [each, ...commandsOf(each)]);

describe("a flag that is given twice", () => {
  /** What is written to stderr while a command reads these words. No action runs. */
  function said(command: Command, ...words: string[]): string {
    let text = "";
    const write = process.stderr.write.bind(process.stderr);
    process.stderr.write = (chunk) => ((text += String(chunk)), true);
    try {
      command.parseOptions(words);
    } finally {
      process.stderr.write = write;
    }
    return text;
  }

  it("adds up or warns, in every command", () => {
    const outcomes = new Set<string>();
    for (const command of commandsOf(buildProgram()))
      for (const option of command.options.filter(({ required }) => required)) {
        const [flag, [first = "1", second = "2"]] = [option.long ?? "", option.argChoices ?? []];
        const text = said(command, flag, first, flag, second);
        if (text === "")
          assert.deepEqual(command.getOptionValue(option.attributeName()), [first, second], flag);
        else assert.equal(text, `warning: ${flag} is given twice, and only ${second} counts\n`);
        outcomes.add(`${command.name()} ${flag} ${text === "" ? "adds up" : "warns"}`);
      }
    for (const outcome of [
      "set --users adds up",
      "events --kind adds up",
      "passwd --users warns",
      "init --mount warns",
    ])
      assert.ok(outcomes.has(outcome), outcome);
  });

  it("replaces a global option, with a warning unless nothing is lost", () => {
    const program = buildProgram();
    assert.equal(said(program, "-o", "json", "--output=json"), "");
    assert.equal(
      said(program, "--timeout", "9s", "--timeout", "2s"),
      "warning: --timeout is given twice, and only 2s counts\n",
    );
    assert.equal(program.getOptionValue("timeout"), "2s");
  });
});
