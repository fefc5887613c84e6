import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { parse } from "yaml";
import { connect, type Session } from "../../src/client/index.js";
import { TestCluster } from "./cluster.js";

/** It would run a command, clear the screen, forge a line, turn the text around, and be reworded. */
const NAME = "it's $(echo ran) \x1b[2J\x9b\nNext: x \u202e is under way";
const SHOWN = "it's $(echo ran) ?[2J??Next: x ? is under way";
const RAW = /(?!\n)[\p{Cc}\p{Bidi_Control}]/u;

describe("clients' names in what commands print", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let session: Session;

  before(async () => {
    cluster = await TestCluster.start(1, { leaseMs: 10_000 });
    session = await connect({ nodes: [cluster.endpoints], deadlineMs: 60_000 });
  });
  after(async () => {
    session?.abandon();
    await cluster?.destroy();
  });

  async function printed(...args: string[]): Promise<string> {
    const { stdout, stderr } = await cluster.cli(...args);
    assert.doesNotMatch(stdout + stderr, RAW);
    return stdout + stderr;
  }

  /** The arguments that arrive when the advice at the end of a text is pasted. */
  function pasted(text: string): string[] {
    const command = /(holdfast (files|handles) .*)\n$/.exec(text)?.[1] ?? assert.fail(text);
    const input = `holdfast() { printf '%s\\0' "$@"; }; ${command}`;
    return execFileSync("bash", { input, encoding: "utf8" }).split("\0").slice(0, -1);
  }

  it("advice can be pasted", async () => {
    const [file, directory] = [`demo:/file ${NAME}`, `demo:/directory ${NAME}`];
    await session.writeFile(file, "x");
    await session.setAttributes(file, { readOnly: true });
    assert.deepEqual(pasted(await printed("files", "rm", file)), ["files", "attrib", "--writable", file]);
    await session.mkdir(directory);
    assert.deepEqual(pasted(await printed("files", "rm", directory)), ["files", "rm", "-d", directory]);
  });

  it("errors, explanations and results show a name in one line, in its own words", async () => {
    const plain = "Notes on an effect of salt.txt";
    assert.match(await printed("files", "cat", `demo:/${plain}`), new RegExp(plain));
    const { id } = await session.open(`demo:/${NAME}`, { disposition: "create" });
    assert.ok(
      (await printed("handles", "close", id, "--reason", "takeovers go on")).endsWith(`demo:/${SHOWN}\n`),
    );
    const explained = await printed("explain", "handle", id);
    assert.ok(explained.includes(`demo:/${SHOWN}`), explained);
    assert.equal(explained.match(/^Next:/gm)?.length, 1);
  });

  it("JSON and YAML have the name as it is", async () => {
    for (const format of ["json", "yaml"]) {
      const { stdout } = await cluster.cli("events", "--all", "-o", format);
      assert.doesNotMatch(stdout, RAW);
      const texts = (
        (format === "json" ? JSON.parse(stdout) : parse(stdout)) as { items: { text: string }[] }
      ).items.map(({ text }) => text);
      assert.ok(texts.includes(`demo:/${NAME} opened`), format);
      assert.ok(
        texts.some((text) => text.startsWith(`demo:/${NAME}: closed`) && text.endsWith(": takeovers go on")),
      );
    }
  });
});
