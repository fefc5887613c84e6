import assert from "node:assert/strict";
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
