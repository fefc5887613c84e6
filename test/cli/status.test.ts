import assert from "node:assert/strict";
import { virtualIpOf } from "../../src/admin/virtual-ip.js";
import { degraded } from "../../src/cli/commands/status.js";

describe("the verdict of status", () => {
  const row = (node: string, health: string) => ({ node, address: "10.0.0.9:7401", health });

  it("names the unhealthy nodes, and the command that explains the first", () => {
    assert.equal(degraded([row("n1", "ok"), row("n2", "ok")]), null);
    assert.equal(
      degraded([row("n1", "ok"), row("n2", "degraded"), row("n3", "unreachable")]),
      "degraded: the cluster works, but n2 is degraded, n3 is unreachable. Next: holdfast explain node n2",
    );
    assert.match(
      degraded([row("", "unreachable")]) ?? "",
      /10\.0\.0\.9:7401 is unreachable.*holdfast members/,
    );
  });
});

describe("the virtual IP in status", () => {
  const ROWS = {
    holds: { virtualIps: [{ address: "192.0.2.10", held: true }], error: null },
    waits: { virtualIps: [{ address: "192.0.2.10", held: false }], error: null },
    older: { virtualIps: [], error: null },
    down: { virtualIps: [], error: "no response" },
  };
  const of = (...kinds: (keyof typeof ROWS)[]) =>
    virtualIpOf(kinds.map((kind, i) => ({ node: `n${i + 1}`, ...ROWS[kind] })));

  it("warns of any of several", () => {
    const virtualIps = [...ROWS.holds.virtualIps, { address: "192.0.2.11", held: false }];
    assert.match(virtualIpOf([{ node: "n1", error: null, virtualIps }])?.warning ?? "", /IP 192\.0\.2\.11/);
  });

  it("is a warning with no holder or several, unless a node that cannot tell may be the one", () => {
    assert.deepEqual(of("down", "holds", "waits"), { address: "192.0.2.10", holders: ["n2"], warning: null });
    assert.match(of("holds", "older", "holds")?.warning ?? "", /several hosts \(n1, n3\)/);
    assert.match(of("waits", "waits", "down")?.warning ?? "", /no node that responds holds/);
    assert.equal(of("waits", "waits", "older")?.warning, null);
    assert.equal(of("older", "down"), null);
  });
});
