import assert from "node:assert/strict";
import { tellOwnAddress } from "../../src/node/own-address.js";
import { realScheduler } from "../../src/runtime/index.js";
import { memoryLog } from "../../src/testing/memory-runtime.js";
import { until } from "../integration/cluster.js";

describe("a member whose configuration names another address than the cluster knows", () => {
  it("tells it, once there is a leader who takes it, and says so in the log", async () => {
    const known = { raftId: 1, name: "n1", grpcAddress: "10.0.0.1:7401", httpAddress: "10.0.0.1:7501" };
    const proposed: unknown[] = [];
    let rejected = 0;
    const replica = {
      leader: () => ({ leaderId: 1 }),
      status: () => ({ waitsFor: "" }),
      state: { members: () => [known] },
      propose: async (command: { setMember: { member: object } }) => {
        if (rejected++ === 0) return { error: { code: 1 } };
        proposed.push(command.setMember.member);
        Object.assign(known, command.setMember.member);
        return {};
      },
    } as unknown as Parameters<typeof tellOwnAddress>[1];
    const log = memoryLog();
    const member = { raftId: 1, name: "n1", grpc: "10.1.0.1:7401", http: "10.1.0.1:7501" };
    const stop = tellOwnAddress({ member }, replica, realScheduler, log);
    await until("the address is told", 5_000, () => proposed.length > 0);
    stop();
    assert.deepEqual(proposed, [{ ...known, grpcAddress: "10.1.0.1:7401", httpAddress: "10.1.0.1:7501" }]);
    await until("the line", 1_000, () => /"former":"10.0.0.1:7401"/.test(JSON.stringify(log.lines)));
  });
});
