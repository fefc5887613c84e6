import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { PosixCaller } from "./posix-caller.js";
import { World } from "./world.js";

const CALLS: Record<string, v1.IFileRequest> = {
  "a resolve that abandons": { resolve: { request: { slot: 1, sequence: 1 }, abandon: true } },
  "a client record": { setClientRecord: { record: Uint8Array.of(1) } },
  "the release of a revoked delegation": {
    close: { handle: { persistent: new Uint8Array(16) }, freeRevoked: true },
  },
};

describe("a node that loses its lease while it waits for a commit", () => {
  for (const [name, call] of Object.entries(CALLS))
    it(`does not acknowledge ${name}`, async () => {
      const world = new World();
      world.init();
      const member = world.coordinator.client();
      let afterCommit = () => {};
      const node = await world.start("n1", {
        coordinator: { ...member, execute: (...command) => member.execute(...command).finally(afterCommit) },
      });
      const client = await PosixCaller.at(node, 1);
      afterCommit = () => {
        node.lease.held = false;
      };
      await client.refused(ErrorCode.LEASE_LOST, call);
    });
});
