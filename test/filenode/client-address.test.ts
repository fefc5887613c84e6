import assert from "node:assert/strict";
import { PosixClient } from "./posix-client.js";
import { World } from "./world.js";

const ADDRESS = "2001:db8:1111:2222:3333:4444:5555:6666";

describe("the address of a session's client", () => {
  for (const [version, recorded] of [
    [11, ADDRESS],
    [10, ""],
  ] as const)
    it(`is ${recorded ? "recorded whole" : "left out"} at cluster version ${version}`, async () => {
      const world = new World();
      world.init(version);
      const client = new PosixClient(1);
      client.dial = ({ node }) => {
        const ingress = { address: ADDRESS, encrypted: false };
        client.channel = node.connect({ principal: "anna", address: `[${ADDRESS}]:700`, ingress }, () => {});
      };
      const { incarnation } = (await world.start("n1")).node.core.options.lease;
      await client.open(world.nodes.get("n1") ?? assert.fail());
      // The state does not rely on the node to leave it out.
      const ids = { clientGuid: Buffer.alloc(16, 7), resumeToken: Buffer.alloc(16, 8) };
      world.coordinator.apply({
        openSession: { ...ids, clientAddress: ADDRESS, node: "n1", nodeIncarnation: incarnation },
      });
      assert.deepEqual(
        [...world.coordinator.state.sessions()].map(({ clientAddress }) => clientAddress),
        [recorded, recorded],
      );
    });
});
