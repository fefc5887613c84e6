import assert from "node:assert/strict";
import { inWords } from "../../src/console/advice.js";
import { blockersOnce } from "../../src/console/changes.js";
import { requireConfirmed, shown, Unconfirmed } from "../../src/console/confirmation.js";
import { lockTransfers } from "../../src/console/moves.js";
import { groupViews } from "../../src/console/servers.js";
import type { Decoded } from "../../src/wire/decoded.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { unreachableLabel } from "../../src/wire/unreachable-owners.js";

describe("a confirmation at the console", () => {
  it("holds for the state and the harms that were shown, and for no others", () => {
    const draft = { state: "version 1", harms: ["a is closed"] };
    const { hash } = shown(draft);
    requireConfirmed(hash, draft);
    for (const other of [{ state: "version 2" }, { harms: ["a is closed", "b is closed"] }, { harms: [] }])
      assert.throws(() => requireConfirmed(hash, { ...draft, ...other }), Unconfirmed);
    assert.throws(() => requireConfirmed("", draft), Unconfirmed);
    requireConfirmed("", { state: "", harms: [] });
  });

  it("has one sentence for the sessions that are blocked for one reason", () => {
    const blockers = [7, 8, 9].map((id) => `session ${id}: no node may take it`);
    assert.deepEqual(blockersOnce([...blockers, "n1 is down"]), [
      "session 7: no node may take it, and the same for 2 more sessions",
      "n1 is down",
    ]);
  });
});

describe("an error at the console", () => {
  it("advises a page for what the console can do, and a command for the rest", () => {
    const advice = (next: string) => inWords(new HoldfastError(ErrorCode.NO_CHANGE, "no", { next }));
    assert.equal(advice("holdfast users list"), "no. Next: see the page Users");
    assert.equal(advice("holdfast locks"), "no. Next: see the page Locks and keys");
    assert.equal(
      advice("holdfast nodes, before you retry"),
      "no. Next: see the page Cluster, before you retry",
    );
    assert.equal(advice("holdfast upgrade"), "no. Next: holdfast upgrade");
  });
});

describe("the console's groups of servers", () => {
  it("have their servers with keys, silence and the peers that cannot reach them, and their latest moves", () => {
    const server = (name: string, group: string, labels = {}) => ({
      name,
      foreign: true,
      incarnation: 1,
      status: v1.NodeStatus.NODE_UP,
      labels: { group, ...labels },
    });
    const report = Object.fromEntries([unreachableLabel("a", 1, "ECONNREFUSED")]);
    const reply = v1.ListNodesReply.fromObject({
      nodes: [server("b", "kv", report), server("a", "kv"), server("t", "tus"), { name: "n1" }],
      extras: [
        { name: "a", keys: 7 },
        { name: "t", silent: true, expiresInMs: 900 },
      ],
    }) as Decoded<v1.IListNodesReply>;
    const move = {
      id: 4,
      kind: "failover",
      cause: "lease lapsed",
      from: "b",
      to: ["a"],
      keys: 5,
      detectUs: 1_200_000,
    };
    const [kv, tus, ...others] = groupViews(reply, [
      v1.FailoverRecord.fromObject(move) as Decoded<v1.IFailoverRecord>,
    ]);
    assert.deepEqual(others, []);
    assert.deepEqual(
      kv?.servers.map(({ name, keys, unreachableFrom }) => [name, keys, unreachableFrom]),
      [
        ["a", 7, [{ peer: "b", cause: "ECONNREFUSED" }]],
        ["b", 0, []],
      ],
    );
    assert.match(
      kv.moves.map(({ text, pause }) => `${text} ${pause}`).join(),
      /^5 keys from b to a \(lease lapsed\) 1\.2/,
    );
    assert.deepEqual([tus?.moves, tus?.servers[0]?.silence], [[], { expiresInMs: 900 }]);
  });
});

describe("the history of a named lock at the console", () => {
  it("tells a close that waits from one that does not, and leaves out what no operator did", () => {
    const events = [
      ["lock-recalled", "was closed by anna"],
      ["lock-closed", "was lost: closed by anna: it hangs"],
      ["lock-closed", "was lost: its program has started again"],
    ].map(([kind, text], revision) => ({ kind, revision, text: `lock .cluster:/.locks/job ${text}` }));
    const told = lockTransfers(events as unknown as Parameters<typeof lockTransfers>[0]);
    assert.deepEqual(
      told.map(({ what, where }) => `${what}. ${where}`),
      [
        "Lock job was closed. Its holder's renewals were ended.",
        "Lock job was closed. It was taken from its holder at once.",
      ],
    );
  });
});
