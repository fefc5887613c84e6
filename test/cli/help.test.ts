import assert from "node:assert/strict";
import type { Command } from "commander";
import { buildProgram } from "../../src/cli/program.js";
import { examplesOf, GROUPS } from "../../src/cli/program/help.js";

/** The verbs that a description may begin with. Add to them as needed. */
const VERBS = new Set(
  `Add Allow Apply Back Cancel Change Check Close Collect Copy Cordon Create Delete Explain Export Generate Grant Import Install Join List Look
  Make Manage Move Open Prepare Print Remove Rename Replace Restart Resume Revoke Run Save Serve Set Show Start Stop Suspend Transfer
  Upgrade Verify Wait Write`.split(/\s+/),
);

const below = (command: Command): Command[] => command.commands.flatMap((each) => [each, ...below(each)]);
const pathOf = (command: Command): string =>
  command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;

/** The arguments that a shell would pass to holdfast, without a redirection. */
function argumentsOf(example: string): string[] {
  const line = /\bholdfast (.*?)(?: [<>|] .*)?$/.exec(example)?.[1] ?? "";
  return [...line.matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g)].map((word) => word[1] ?? word[2] ?? word[3] ?? "");
}

/** Parses a command line without running it; returns the command that it selects. */
function parse(words: string[]): string {
  const program = buildProgram();
  let selected = "";
  for (const command of below(program))
    if (command.commands.length === 0 || command.options.length > 0)
      command.action(() => void (selected = pathOf(command)));
  program.parse(words, { from: "user" });
  return selected;
}

function page(...words: string[]): string {
  const program = buildProgram();
  let text = "";
  for (const command of [program, ...below(program)])
    command.configureOutput({ writeOut: (more) => void (text += more) });
  assert.throws(() => program.parse([...words, "--help"], { from: "user" }), /outputHelp/);
  return text;
}

describe("help", () => {
  const program = buildProgram();

  it("lists every command under one of the groups, in their order", () => {
    const headings = GROUPS.map((group) => `${group}:`);
    for (const command of program.commands)
      assert.ok(headings.includes(command.helpGroup()), `${command.name()} has no group`);
    assert.deepEqual(page().match(/^[A-Z][a-z ]+:$/gm), [...headings, "Options:"]);
  });

  it("begins every description with a verb", () => {
    for (const command of below(program))
      assert.ok(
        VERBS.has(/^\w+/.exec(command.description())?.[0] ?? ""),
        `${pathOf(command)}: "${command.description()}" begins with none of VERBS`,
      );
  });

  it("has an example for every command, which parses and selects that command", () => {
    for (const command of below(program)) {
      const path = pathOf(command);
      assert.notEqual(examplesOf(command).length, 0, `${path} has no example`);
      for (const example of examplesOf(command))
        assert.ok(`${parse(argumentsOf(example))} `.startsWith(`${path} `), `${path}: ${example}`);
    }
    assert.match(page("members"), /^Examples:\n {2}holdfast members list\n {2}holdfast members add /m);
  });

  it("shows global options only where they apply, and accepts them everywhere", () => {
    assert.doesNotMatch(page("demo"), /Global options|--stale|--tls-key/);
    assert.match(page("sessions"), /Global options:[^]*--endpoints[^]*--stale/);
    assert.match(page("files", "cat"), /--endpoints/);
    assert.doesNotMatch(page("files", "cat"), /--stale|--output/);
    assert.equal(parse(["demo", "--stale", "--tls-key", "key"]), "holdfast demo");
  });
});
