import assert from "node:assert/strict";
import { encodeName, wireName } from "../../../src/protocols/smb/names.js";
import { literalOf, matcher, PATTERN_LENGTH_MAX } from "../../../src/protocols/smb/patterns.js";
import { STATUS_OBJECT_NAME_INVALID } from "../../../src/protocols/smb/wire/status.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { folded } from "../../../src/wire/folded.js";
import { seedOr } from "../../soak.js";
import { list, listRequest, OPEN_DIRECTORY, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

/** The wildcards of MS-FSA 2.1.4.4, by backtracking. */
function matchesSlowly(pattern: string, name: string): boolean {
  if (pattern === "") return name === "";
  const [part, next] = [pattern[0], name[0]];
  const skip = () => matchesSlowly(pattern.slice(1), name);
  const take = () => next !== undefined && matchesSlowly(pattern.slice(1), name.slice(1));
  const stay = () => next !== undefined && matchesSlowly(pattern, name.slice(1));
  if (part === "*") return skip() || stay();
  if (part === "<") return skip() || (name.lastIndexOf(".") === 0 ? take() : stay());
  if (part === ">") return next === undefined || next === "." ? skip() : take();
  if (part === '"') return next === undefined ? skip() : next === "." && take();
  return (part === "?" || part === next) && take();
}

describe("SMB: search patterns", () => {
  it("match what backtracking matches", () => {
    const random = new Prng([seedOr(4), 3, 2, 1]);
    const text = (alphabet: string) =>
      Array.from({ length: random.below(7) }, () => alphabet[random.below(alphabet.length)]).join("");
    let matched = 0;
    for (let round = 0; round < 20_000; round++) {
      const [pattern, name] = [text('ab.*?<>"'), text("ab.")];
      const expected = matchesSlowly(pattern, name);
      assert.equal(matcher(pattern)(name), expected, `${pattern} and ${name}`);
      if (expected) matched += 1;
    }
    assert.ok(matched > 1_000);
  });

  it("have a literal text that the stored name of each match contains", () => {
    const random = new Prng([seedOr(1), 2, 3, 4]);
    const alphabet = Array.from(
      "aAi. <:\u00e4\u00df\u0130\u0307\u0308\u0338\uf000\uf023\u1100\u1161\u{10428}",
    );
    let withText = 0;
    for (let round = 0; round < 20_000; round++) {
      const name = Array.from({ length: 1 + random.below(6) }, () => random.pick(alphabet)).join("");
      const sent = random.pick([wireName, encodeName])(name);
      const pattern = Array.from(sent, (each) => random.pick([each, each, each, "*", "?"])).join("");
      if (!matcher(pattern)(sent)) continue;
      const text = folded(literalOf(pattern));
      assert.ok(folded(name).includes(text), JSON.stringify({ name, pattern, text }));
      if (text !== "") withText += 1;
    }
    assert.ok(withText > 5_000);
  });

  it("ignore case and Unicode form, and no letter becomes two", () => {
    assert.ok(matcher("BU\u0308*")("b\u00fcro"));
    assert.ok(matcher("wei?")("wei\u00df"));
  });

  it("are no longer than a name", async () => {
    const anna = await client(await new SmbWorld().server());
    await anna.create("a.txt");
    assert.deepEqual(await list(anna, "", "<".repeat(PATTERN_LENGTH_MAX)), ["a.txt"]);
    const { file } = await anna.create("", OPEN_DIRECTORY);
    const { status } = await send(anna, listRequest(file, "<".repeat(PATTERN_LENGTH_MAX + 1)));
    assert.equal(status, STATUS_OBJECT_NAME_INVALID);
  });
});
