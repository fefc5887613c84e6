import assert from "node:assert/strict";
import type { NodeConfig } from "../../src/node/config.js";
import { clientAddresses, shareStates } from "../../src/node/shares/share-states.js";
import { shareCondition } from "../../src/wire/conditions.js";

describe("the state of a node's shares", () => {
  const monitor = (share: string, more = {}) => ({
    share,
    path: `/srv/${share}`,
    checking: false,
    rejection: "",
    representative: share,
    conditions: () => [],
    ...more,
  });

  it("is given for each share, with its own problem only", () => {
    const monitors = [
      monitor("a"),
      monitor("b", { checking: true }),
      monitor("c", { rejection: "is the storage mounted?" }),
      monitor("d", {
        conditions: () => [shareCondition("STORAGE_INCOHERENT", "d", "one node at a time serves it")],
      }),
      monitor("aa"),
    ];
    assert.deepEqual(
      shareStates(monitors, [shareCondition("STORAGE_STALLED", "aa", "its storage hangs")]).map(
        ({ health, problem }) => [health, problem],
      ),
      [
        ["healthy", ""],
        ["checking", ""],
        ["failed", "is the storage mounted?"],
        ["degraded", "one node at a time serves it"],
        ["failed", "its storage hangs"],
      ],
    );
  });

  it("has addresses that a client can dial", () => {
    const of = (more: object) =>
      clientAddresses({ advertise: { grpc: "n1.example:7401" }, ...more } as NodeConfig);
    assert.deepEqual(of({}), { smbAddress: "", nfsAddress: "", webdavUrl: "" });
    assert.deepEqual(
      of({
        smb: { listen: "0.0.0.0:445" },
        nfs: { listen: "0.0.0.0:2049" },
        dav: { listen: "10.0.0.1:443", certificate: "c", pathPrefix: "/files" },
      }),
      {
        smbAddress: "n1.example:445",
        nfsAddress: "n1.example:2049",
        webdavUrl: "https://10.0.0.1:443/files/",
      },
    );
  });
});
