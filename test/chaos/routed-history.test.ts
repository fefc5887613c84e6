import assert from "node:assert/strict";
import { type RoutedCall, type RoutedEvent, violationsOf } from "./routed-history.js";

const call = (operation: RoutedCall["operation"], callUs: number, returnUs: number, body: string | null) =>
  ({ counter: 0, id: `c${callUs}`, operation, callUs, returnUs, body }) satisfies RoutedCall;
const passed = (epoch: number, atUs: number): RoutedEvent => ({
  type: "passed",
  key: "k",
  epoch,
  process: `p${epoch}`,
  beforeUs: atUs,
  afterUs: atUs + 1,
});
const paid = (receipt: string): RoutedEvent => ({ type: "paid", id: "c1", receipt });

describe("the checks of routed servers", () => {
  it("accept calls that overlap, an unknown outcome, and an effect that was resolved", () => {
    const calls = [
      call("add", 2, 9, "2"),
      call("add", 3, 4, null),
      call("read", 5, 6, "1"),
      call("pay", 1, 2, "r"),
    ];
    assert.deepEqual(violationsOf(calls, [passed(1, 1), passed(2, 5), paid("r"), paid("r")]), []);
  });

  const faults: [RegExp, RoutedCall[], RoutedEvent[]][] = [
    [/and so did c1/, [call("add", 1, 9, "1"), call("add", 2, 9, "1")], []],
    [/after c1 had got 1/, [call("add", 1, 2, "1"), call("read", 3, 4, "0")], []],
    [/before so many/, [call("read", 1, 2, "1"), call("add", 3, 4, null)], []],
    [
      /two handlers/,
      [],
      [
        { type: "entered", id: "a" },
        { type: "entered", id: "a" },
      ],
    ],
    [/both had k/, [], [passed(1, 1), passed(2, 5), passed(1, 9)]],
    [/ran twice/, [], [paid("r"), paid("s")]],
    [/no effect/, [call("pay", 1, 2, "r")], []],
  ];
  for (const [violation, calls, events] of faults)
    it(`find ${violation.source}`, () => assert.match(violationsOf(calls, events).join(), violation));
});
