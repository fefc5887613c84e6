import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { readContextFile } from "../../src/cli/context-file.js";
import { loadConfig } from "../../src/node/config.js";
import { parseYaml } from "../../src/node/yaml-file.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { seedOr } from "../soak.js";

const NBSP = "\u00a0";
const TEXT = `# A node
name: n1
cluster:
  id: office # the same on all hosts
  members:
    - { name: n1, raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }
data: /srv/data
`;
const FIELDS = {
  name: "n1",
  cluster: {
    id: "office",
    members: [{ name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" }],
  },
  data: "/srv/data",
};
const read = (content: string | Buffer): unknown =>
  parseYaml(Buffer.from(content), "f.yaml", "write it").toJS();

function complaint(content: string): string {
  try {
    read(content);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return `${error.message}. Next: ${error.extras.next}`;
  }
  return "";
}

describe("a YAML file", () => {
  const utf16 = () => Buffer.from(`\ufeff${TEXT}`, "utf16le");
  for (const [what, content] of Object.entries({
    "CR line ends": TEXT.replaceAll("\n", "\r"),
    "CRLF line ends and a byte-order mark": `\ufeff${TEXT.replaceAll("\n", "\r\n")}`,
    "a no-break space after a key": TEXT.replace("data: ", `data:${NBSP}`),
    "a no-break space before a colon": TEXT.replace("data: ", `data${NBSP}: `),
    "no-break spaces at the ends of lines": TEXT.replaceAll("\n", `${NBSP}\n`),
    "only no-break spaces": TEXT.replaceAll(" ", NBSP),
    "those in Latin-1": Buffer.from(TEXT.replaceAll(" ", NBSP), "latin1"),
    "a Markdown fence": `\`\`\`yaml\n${TEXT}\`\`\`\n`,
    "UTF-16": utf16(),
    "big-endian UTF-16": utf16().swap16(),
  }))
    it(`is read with ${what}`, () => assert.deepEqual(read(content), FIELDS));

  it("keeps the no-break spaces of values", () => {
    assert.deepEqual(read(`a:${NBSP}/srv/My${NBSP}Files\nb: "x:${NBSP}y"\nc: ['${NBSP}']\n`), {
      a: `/srv/My${NBSP}Files`,
      b: `x:${NBSP}y`,
      c: [NBSP],
    });
  });

  for (const [content, line] of [
    ["", /^f.yaml is empty. Next: write it$/],
    ["# nothing yet\n---\n", /^f.yaml is empty/],
    ["```yaml\ra: 1\rb:2\rc: 3\r```", /^f.yaml, line 3: this is not a field. Next: .* space after the colon/],
    ["\n- a\n", /^f.yaml, line 2: this is not a field/],
    ["a:\n\tb: 1\n", /^f.yaml, line 2: it is indented with a tab. Next: indent with spaces$/],
    ["a: 1\na: 2\n", /^f.yaml, line 2: this field appears twice/],
    ["a: 1\n---\nb: 2\n", /^f.yaml, line 2: a second document begins/],
    ["a: 1\n  b: 2\n", /^f.yaml, line 1: a field begins inside a value/],
    ['a: 1\nb: "OFFICE\\staff"\n', /^f.yaml, line 2: .* Next: put the value in single quotes$/],
    ["a: 1\nb: [*.tmp]\n", /^f.yaml, line 2: a value begins with \*. Next: put the value in single quotes$/],
  ] as const)
    it(`gets one line for ${JSON.stringify(content)}`, () => assert.match(complaint(content), line));

  it("survives fuzzing", () => {
    const piece = fc.constantFrom(
      ..."\r\n\t\"'\\:-#*&!|>[]{},?%@`".split(""),
      NBSP,
      "```",
      "---",
      "&a ",
      "*a",
    );
    const edits = fc.array(fc.tuple(fc.nat(TEXT.length), fc.nat(3), piece), { maxLength: 4 });
    const property = fc.property(edits, (all) => {
      const text = all.reduce((now, [at, cut, put]) => now.slice(0, at) + put + now.slice(at + cut), TEXT);
      assert.match(complaint(text), /^$|^f\.yaml.+\. Next: .+$/);
    });
    fc.assert(property, { seed: seedOr(1), numRuns: 1_000 });
  });

  it("is read that way as a node's configuration and as a context file", () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-yaml-"));
    const file = join(directory, "f.yaml");
    try {
      writeFileSync(file, TEXT.replaceAll("\n", "\r"));
      assert.equal(loadConfig({ file, env: {}, settings: [] }).data, "/srv/data");
      writeFileSync(file, `\`\`\`\nendpoints:${NBSP}["n1:7401"]\n\`\`\``);
      assert.deepEqual(readContextFile(file).endpoints, ["n1:7401"]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
