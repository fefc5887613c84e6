import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { reword, REWORDINGS } from "../../src/wire/reword.js";

/** Words that the glossary replaces. */
const REPLACED =
  /\b(under way|anew|folders?|nobody|somebody|whoever|refused|on record|founded|takeovers|go on|taken up|away|marked for|effects?|parked|c[ao]me back|answer(ed)?|level|consensus|tail|what runs)\b/;

/** Every string with several words in the compiled state machine, which has no comments; "7" for a placeholder, unless it is a suffix. */
function replicatedTexts(): string[] {
  const directory = new URL("../../src/state/", import.meta.url);
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".js"),
  );
  return files.flatMap((name) => {
    let code = readFileSync(new URL(name, directory), "utf8");
    const innermost = /\$\{([^{}]*)\}/;
    for (let found = innermost.exec(code); found !== null; found = innermost.exec(code))
      code = `${code.replace(innermost, (_, __, at: number) => (/[a-z7]/.test(code[at - 1] ?? "") ? "" : "7"))}\n${found[1]}`;
    return [...code.matchAll(/"((?:[^"\\\n]|\\.)*)"|`([^`]*)`/g)]
      .map(([, plain, template]) => plain ?? template ?? "")
      .filter((text) => text.includes(" "));
  });
}

describe("replicated texts", () => {
  const texts = replicatedTexts();

  it("are all shown in the glossary's words", () => {
    assert.ok(texts.length > 300, `only ${texts.length} texts were found`);
    assert.deepEqual(
      texts.map(reword).filter((text) => REPLACED.test(text)),
      [],
    );
  });

  it("are the only ones in the table", () => {
    const isUsed = (phrase: string) => {
      const pattern = new RegExp(phrase.replace("^", "").replaceAll(/\{n?\}/g, String.raw`\S+`));
      return texts.some((text) => pattern.test(text));
    };
    assert.deepEqual(
      REWORDINGS.filter(([replicated]) => !isUsed(replicated)),
      [],
    );
  });

  it("are reworded inside other texts, and file names are not", () => {
    assert.equal(
      reword("call 3: effect 12 of session 4 is under way. Next: wait"),
      "call 3: file system operation 12 of session 4 is in flight. Next: wait",
    );
    for (const text of [
      "demo:effect 12 opened",
      "demo:/a/takeovers go on",
      "demo:/sound effect 1 final.wav closed",
    ])
      assert.equal(reword(text), text);
  });
});
