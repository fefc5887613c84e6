import assert from "node:assert/strict";
import { PosixClient } from "./posix-client.js";
import { World } from "./world.js";

const ADDRESS = "2001:db8:1111:2222:3333:4444:5555:6666";

describe("the address of a session's client", () => {
  it("is recorded whole", async () => {
    const world = new World();
    world.init();
    const client = new PosixClient(1);
    client.dial = ({ node }) => {
      const ingress = { address: ADDRESS, encrypted: false };
      client.channel = node.connect({ principal: "anna", address: `[${ADDRESS}]:700`, ingress }, () => {});
    };
    await client.open(await world.start("n1"));
    assert.deepEqual(
      [...world.coordinator.state.sessions()].map(({ clientAddress }) => clientAddress),
      [ADDRESS],
    );
  });
});
