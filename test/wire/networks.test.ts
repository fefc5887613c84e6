import assert from "node:assert/strict";
import { ipOfGrpcPeer, Networks, parseNetwork } from "../../src/wire/networks.js";

describe("a list of networks", () => {
  const includes = (entry: string, peer: string) => new Networks([entry]).includes(peer);

  it("includes the addresses of each network, to its edges", () => {
    for (const peer of ["192.0.2.0", "192.0.2.127", "192.0.2.5:445"])
      assert.ok(includes("192.0.2.9/25", peer), peer);
    for (const peer of ["192.0.1.255", "192.0.2.128", "", "host"])
      assert.ok(!includes("192.0.2.9/25", peer), peer);
    assert.ok(
      includes("2001:db8::/32", "[2001:DB8:ffff::1]:443") && !includes("2001:db8::/32", "2001:db9::"),
    );
    assert.ok(includes("fe80::/10", "fe80::1%eth0"));
  });

  it("takes a mapped address for the IPv4 address, on either side", () => {
    assert.ok(includes("192.0.2.0/24", "::ffff:192.0.2.1") && includes("192.0.2.1", "::ffff:c000:201"));
    assert.ok(
      includes("::ffff:192.0.2.0/120", "192.0.2.1") && !includes("::ffff:192.0.2.0/120", "192.0.3.1"),
    );
  });

  it("keeps the families apart", () => {
    for (const peer of ["192.0.2.1", "::ffff:192.0.2.1"]) assert.ok(!includes("::/0", peer), peer);
    assert.ok(!includes("0.0.0.0/0", "::1"));
  });

  it("has no entry that is neither address nor network", () => {
    for (const text of ["", "10.0.0.", "10.0.0.0/33", "::/129", "10.0.0.0/", "fe80::1%eth0", "example.org"])
      assert.equal(parseNetwork(text), null, text);
  });

  it("does not take a gRPC peer's port for a part of its address", () => {
    assert.deepEqual(["::1:7401", "192.0.2.1:7401", "unknown"].map(ipOfGrpcPeer), ["::1", "192.0.2.1", ""]);
  });
});
