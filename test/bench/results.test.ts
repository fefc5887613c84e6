import assert from "node:assert/strict";
import { inTurn, Results } from "../../bench/results.js";

describe("the results of a benchmark", () => {
  it("give the median and the range of the rounds' ratios, not the ratio of the medians", () => {
    const results = new Results();
    for (const value of [10, 40, 20]) results.add("open", "theirs", value);
    for (const value of [30, 20, 40]) results.add("open", "ours", value);
    const columns = [results.median("theirs"), results.spread("ours", "s"), results.ratio("ours", "theirs")];
    assert.deepEqual(results.table("work", columns), [
      "| work | theirs | ours | ratio |",
      "| --- | ---: | ---: | ---: |",
      "| open | 20.0 | 30.0 s (20.0 to 40.0) | 2.00 (0.50 to 3.00) |",
    ]);
  });

  it("come from rounds that each begin with another server", () => {
    const orders = [0, 1, 2, 3].map((round) => inTurn(["a", "b", "c"], round).join(""));
    assert.deepEqual(orders, ["abc", "bca", "cab", "abc"]);
  });
});
