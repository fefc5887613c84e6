import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { createStateMachine } from "../../src/state/index.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { ERRORS, EVENTS, rewordError, rewordEvent } from "../../src/wire/reword.js";
import { readCompressed, type RecordedLogs, recordingOf } from "../upgrade/recorded.js";
import { LATEST_RELEASE } from "../upgrade/release-program.js";

/** Words that the glossary replaces. */
const REPLACED =
  /\b(under way|anew|folders?|nobody|somebody|whoever|refused|on record|founded|takeovers|go on|taken up|away|marked for|effects?|parked|c[ao]me back|answer(ed)?|level|consensus|tail|what runs)\b/;
const REWORDINGS = [...ERRORS, ...EVENTS];
const VALUE = "\0";

/** The fixed parts of every string with several words in the compiled state machine, which has no comments. */
function replicatedParts(): string[] {
  const directory = new URL("../../src/state/", import.meta.url);
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".js"),
  );
  return files.flatMap((name) => {
    let code = readFileSync(new URL(name, directory), "utf8");
    const innermost = /\$\{([^{}]*)\}/;
    for (let found = innermost.exec(code); found !== null; found = innermost.exec(code))
      code = `${code.replace(innermost, VALUE)}\n${found[1]}`;
    return [...code.matchAll(/"((?:[^"\\\n]|\\.)*)"|`([^`]*)`/g)]
      .map(([, plain, template]) => plain ?? template ?? "")
      .filter((text) => text.includes(" "))
      .flatMap((text) => text.split(VALUE));
  });
}

/** What the state says as it applies the logs of a release, as it is shown. */
function shownTexts(shares: readonly string[]): string[] {
  const [errors, events] = [new Set<string>(), new Set<string>()];
  for (const { entries } of readCompressed<RecordedLogs>(recordingOf(LATEST_RELEASE).logs).runs) {
    const machine = createStateMachine();
    for (const [index, clusterTimeMs, bytes] of entries) {
      const applied = machine.apply(decodeCommand(Buffer.from(bytes, "base64")), { index, clusterTimeMs });
      errors.add(applied.result.error?.message ?? "").add(applied.result.error?.next ?? "");
      for (const { text } of applied.events) events.add(text ?? "");
    }
    for (const { waitsFor } of machine.pending()) events.add(waitsFor);
  }
  return [
    ...[...errors].map((text) => rewordError(text, shares)),
    ...[...events].map((text) => rewordEvent(text, shares)),
  ];
}

describe("replicated texts", () => {
  const parts = replicatedParts();
  const templates = REWORDINGS.map(([replicated]) => replicated);

  it("have a template if they use a word that the glossary replaces", () => {
    assert.ok(parts.length > 300, `only ${parts.length} texts were found`);
    const known = [...templates, "lease {}, whose holder is away"];
    assert.deepEqual(
      parts.filter((part) => REPLACED.test(part) && !known.some((each) => each.includes(part))),
      [],
    );
    assert.deepEqual(
      REWORDINGS.filter(([replicated, shown = replicated]) => REPLACED.test(shown)),
      [],
    );
  });

  it("are the only ones in the table", () => {
    const phrases = templates.flatMap((template) => template.split(/\{\w*\}|: /));
    assert.deepEqual(
      phrases.filter((phrase) => !parts.some((part) => part.includes(phrase))),
      [],
    );
  });

  it("are shown in the glossary's words, with files as people type them", () => {
    const shown = shownTexts(["ca", "plain", "so", "demo"]);
    assert.ok(shown.length > 300, `only ${shown.length} texts were said`);
    // Tests of the release have files of such names.
    const withoutPaths = (text: string) => text.replaceAll(/:\/\S*/g, "");
    assert.deepEqual(
      shown.filter((text) => REPLACED.test(withoutPaths(text))),
      [],
    );
    assert.deepEqual(
      shown.filter((text) => /\b(ca|plain|so|demo):[^/\s]/.test(text)),
      [],
    );
  });

  it("are reworded inside others, and in a list", () => {
    assert.equal(
      rewordEvent("call 3: the open was cancelled: nobody resumed it in time", []),
      "call 3: the open was cancelled: no client resumed it in time",
    );
    assert.equal(
      rewordEvent("lease 01, whose holder is away, lease 02, lease 03, whose holder is away", []),
      "lease 01, whose holder is disconnected, lease 02, lease 03, whose holder is disconnected",
    );
  });
});

describe("users' text in a message", () => {
  /** Each looks like a replicated text, or like a file in one. */
  const HOSTILE = [
    "Notes on an effect of salt.txt",
    "Audit is under way (draft).txt",
    "see demo:other and $& {file}",
    "two\nlines",
    ...REWORDINGS.map(([replicated]) =>
      replicated.replaceAll("{file}", "demo:a").replaceAll(/\{\w*\}/g, "7"),
    ),
  ];

  it("stays as it is in a file's name", () => {
    for (const share of ["demo", "Büro (alt", "a$&b"])
      for (const name of HOSTILE) {
        const assertShown = (reword: typeof rewordEvent, replicated: string, shown = replicated) =>
          assert.equal(
            reword(
              replicated.replace("%", () => `${share}:${name}`),
              [share, "demo"],
            ),
            shown.replace("%", () => `${share}:/${name}`),
          );
        for (const text of ["% opened", "lock 4 on %", "call 3: % is read-only"])
          assertShown(rewordEvent, text);
        assertShown(rewordEvent, "effect 1: EFFECT_DELETE %", "file system operation 1: EFFECT_DELETE %");
        assertShown(rewordEvent, "effect 1 on %: done", "file system operation 1 on %: done");
        assertShown(rewordError, "the lease key is in use for %");
        assertShown(rewordError, "% is marked for deletion", "% is delete pending");
      }
  });

  it("stays as it is in an error of another layer", () => {
    for (const name of HOSTILE) {
      const texts = [`${name}: no such file`, `demo:/a cannot be renamed to demo:/${name}`, `--to ${name}`];
      for (const text of texts) assert.equal(rewordError(text), text);
    }
  });

  it("stays as it is in a reason and in a key", () => {
    for (const text of HOSTILE)
      for (const [replicated = "", shown = replicated] of [
        [`key ${text} claimed by n1`],
        [`node n1 is down: ${text}`],
        [`demo:a: closed by ops: ${text}`, `demo:/a: closed by ops: ${text}`],
        [`no takeovers for 5 s by ops: ${text}`, `failovers are paused for 5 s by ops: ${text}`],
      ])
        assert.equal(rewordEvent(replicated, ["demo"]), shown);
  });

  it("is taken for a file only in a share of that name", () => {
    for (const text of ["demo:/a", "demo: is open", "user:anna at 127.0.0.1:7401", "the-demo:a"])
      assert.equal(rewordEvent(text, ["demo"]), text);
  });
});
