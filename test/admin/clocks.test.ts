import assert from "node:assert/strict";
import { clockConditions } from "../../src/admin/status.js";
import { clockOffset } from "../../src/wire/clock-offset.js";
import { limits } from "../../src/wire/limits.js";

const LIMIT_MS = limits.clockOffsetMsMax;

/** A host whose clock is `aheadMs` ahead, and reads it after `thereMs`. The response takes `backMs`. */
const asked = (aheadMs: number, thereMs = 0, backMs = 0) =>
  clockOffset(0, thereMs + aheadMs, thereMs + backMs);

function warningsOf(...offsets: ReturnType<typeof asked>[]): string[] {
  const clocks = new Map(offsets.map((offset, i) => [`n${i + 1}`, offset]));
  return [...clocks.keys()].flatMap((node) =>
    clockConditions(node, clocks).map(({ text }) => `${node}: ${text.split(",")[0]}`),
  );
}

describe("the hosts' clocks in status", () => {
  it("may be as far apart as the limit, wherever the clock of the command's host is", () => {
    assert.deepEqual(warningsOf(asked(1e9), asked(1e9 + LIMIT_MS), asked(1e9)), []);
  });

  it("give a warning beyond it, at the node that differs from the others", () => {
    assert.deepEqual(warningsOf(asked(0), asked(LIMIT_MS + 2), asked(0)), [
      `n2: its clock is at least ${LIMIT_MS + 1} ms ahead of that of n1`,
    ]);
    assert.deepEqual(warningsOf(asked(0), asked(0), asked(-4_001)), [
      "n3: its clock is at least 4.0 s behind that of n1",
    ]);
  });

  it("give one at both of two nodes", () => {
    assert.equal(warningsOf(asked(0), asked(1_000)).length, 2);
  });

  it("give none because a request or a response is slow", () => {
    assert.deepEqual(warningsOf(asked(LIMIT_MS, 2_500, 0), asked(0, 0, 2_500), asked(0)), []);
  });
});
