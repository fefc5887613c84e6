import assert from "node:assert/strict";

const SCRIPT = new URL("../../../scripts/text-decisions.mjs", import.meta.url).href;
const { textDecisions } = (await import(SCRIPT)) as {
  textDecisions: (name: string, text: string) => string[];
};

describe("the rule against deciding by a message", () => {
  it("finds each way to do so", () => {
    for (const line of [
      "return / is open$/.test(error.message) ? 423 : 403;",
      "if (/^x/.exec((error as Error).message)) stop();",
      'if (error.message.endsWith("NO_SUCH_USER")) retry();',
      "records.filter(({ reason }) => reason.startsWith(EVICTED));",
      'if (event.text?.includes("gone")) drop();',
      'if (error.message === "it is gone") drop();',
    ])
      assert.equal(textDecisions("src/node/a.ts", line).length, 1, line);
  });

  it("lets input be parsed, and the output of other programs", () => {
    assert.deepEqual(textDecisions("src/node/a.ts", 'if (/^\\d+$/.test(text) || why === "") go();'), []);
    assert.deepEqual(textDecisions("src/fence/ceph-cli.ts", 'error.message.includes("MDS_TRIM")'), []);
  });
});
