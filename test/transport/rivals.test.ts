import assert from "node:assert/strict";
import type { Introductions } from "../../src/transport/api.js";
import { freePort, type Node, type NodeSetup, startNode, until } from "./fixtures.js";

const process = (number: number): Introductions => ({ say: () => ({ process: number }), hear: () => null });

describe("two processes with copies of one data folder", () => {
  const nodes: Node[] = [];
  const start = async (raftId: number, number: number, more: NodeSetup = {}): Promise<Node> => {
    const node = await startNode(raftId, { ...more, self: { introductions: process(number) } });
    nodes.push(node);
    return node;
  };
  afterEach(async () => {
    for (const node of nodes.splice(0)) await node.stop();
  });
  const rejections = (node: Node) => node.refused.filter(({ code }) => code === "NOT_OWNER").length;

  it("the one at the member's address stays linked; the other is refused until the first has ended", async () => {
    const [first, second] = [await start(1, 11), await start(2, 22)];
    first.transport.setPeers([second.target]);
    second.transport.setPeers([first.target]);
    await until("both ways are up", () => first.connected.length + second.connected.length === 2);
    const copy = await start(1, 12);
    copy.transport.setPeers([second.target]);
    await until("the copy is refused again and again", () => rejections(copy) > 5);
    assert.deepEqual([copy.connected, first.disconnected, second.disconnected], [[], [], []]);
    assert.ok(
      second.log.lines.some(({ fields }) =>
        JSON.stringify(fields).includes(`another process runs as n1 at ${first.target.address}`),
      ),
    );
    await first.stop();
    await until("nobody else speaks for the member now", () => copy.connected.length === 1);
  });

  it("one that was here first has to go once the other answers at the member's address", async () => {
    const second = await start(2, 22);
    const port = await freePort();
    second.transport.setPeers([{ raftId: 1, name: "n1", address: `127.0.0.1:${port}` }]);
    const copy = await start(1, 12);
    copy.transport.setPeers([second.target]);
    await until("the copy is linked", () => copy.connected.length === 1);
    const first = await start(1, 11, { port });
    first.transport.setPeers([second.target]);
    await until(
      "the first one is linked both ways",
      () => first.connected.length > 0 && second.connected.length > 0,
    );
    await until("the copy is out", () => rejections(copy) > 5);
    const { length } = first.disconnected;
    await until("and stays out", () => rejections(copy) > 15);
    assert.equal(first.disconnected.length, length);
    assert.equal(copy.connected.length, 1);
  });

  it("a process that was started again takes the place of its predecessor at once", async () => {
    const second = await start(2, 22);
    const port = await freePort();
    second.transport.setPeers([{ raftId: 1, name: "n1", address: `127.0.0.1:${port}` }]);
    for (const number of [11, 12, 13]) {
      const first = await start(1, number, { port });
      first.transport.setPeers([second.target]);
      await until(
        `process ${number} is linked`,
        () => first.connected.length === 1 && second.connected.length === number - 10,
      );
      await first.stop();
    }
  });
});
