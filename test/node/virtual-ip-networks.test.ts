import assert from "node:assert/strict";
import { ClientNetwork } from "../../src/node/virtual-ips/client-network.js";
import { AddressHolder } from "../../src/node/virtual-ips/holder.js";
import { PRIORITY, type Standing } from "../../src/node/virtual-ips/priority.js";
import { realClock, realScheduler } from "../../src/runtime/index.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { World } from "../state/harness.js";

const NODES = ["n1", "n2", "n3"];

describe("the probes of the clients' network", () => {
  /** The returned function lets rounds pass in which the probes that match fail, and tells "lost/cut off from" for each node. */
  function cluster() {
    const world = new World({ nodes: [], level: NEWEST_LEVEL });
    for (const [i, name] of NODES.entries()) world.ok({ setMember: { member: { raftId: i + 1, name } } });
    let failing: RegExp;
    const networks: ClientNetwork[] = NODES.map(
      (node, i) =>
        new ClientNetwork({
          node,
          address: node,
          host: { reaches: async (address) => !failing.test(`${node}>${address}`) },
          replica: {
            state: world.machine,
            sendToPeer: (to, frame) => networks[to - 1]?.received(i + 1, frame.clientNetwork ?? {}),
          },
        }),
    );
    return async (probes: RegExp, { rounds = 12, running = 3 } = {}) => {
      failing = probes;
      const alive = networks.slice(0, running);
      for (let round = 0; round < rounds; round++) for (const each of alive) await each.round();
      return alive.map(({ faults }) => `${faults.lost.join()}/${faults.cutOffFrom.join()}`).join(" ");
    };
  }

  it("find a host that has lost it, once that lasts, and its return", async () => {
    const after = cluster();
    assert.equal(await after(/n1/, { rounds: 3 }), "/ / /");
    assert.equal(await after(/n1/), "n1/n2,n3 n1/ n1/");
    assert.equal(await after(/none/), "/ / /");
  });

  it("find a broken link", async () => assert.equal(await cluster()(/n1>n2|n2>n1/), "/n2 /n1 /"));

  it("blame no host for a firewall at one or all, nor one of the last two", async () => {
    const after = cluster();
    assert.equal(await after(/>n1/), "/ / /");
    assert.equal(await after(/>/), "/ / /");
    await after(/n1/);
    assert.equal(await after(/n1|n3/, { running: 2 }), "/ /");
  });
});

describe("a host's VRRP priorities", () => {
  const { planned, standby, other, never } = PRIORITY;
  const WELL: Standing = {
    node: "n1",
    leader: "n3",
    cutOffFrom: [],
    down: [],
    isIsolated: false,
    hasLostClients: false,
    isVrrpApart: false,
  };

  /** Of n1. Each address is named after the node that holds it. */
  async function priorities(addresses: string[], standing: Partial<Standing>): Promise<number[]> {
    const written: number[] = [];
    await new AddressHolder({
      node: "n1",
      addresses,
      runtime: { scheduler: realScheduler, clock: realClock, log: { info() {} } },
      host: { addresses: () => ["n1"], setPriority: async (_, priority) => void written.push(priority) },
      listeners: [],
      protocols: [],
      plan: () => ({
        nodeOf: (address) => address,
        standbyOf: (address) => (address === "n2" ? "n1" : "n2"),
      }),
      standing: () => ({ ...WELL, ...standing }),
    }).follow();
    return written;
  }

  const CASES: [when: string, Partial<Standing>, several: number[], single: number][] = [
    ["all is well", {}, [planned, standby, other], other],
    ["a node is down, and may wake up", { down: ["n2"] }, [planned + 1, standby, other], other + 1],
    ["it is isolated", { isIsolated: true }, [planned, never, never], other],
    [
      "it is isolated, and so is its VRRP",
      { isIsolated: true, isVrrpApart: true },
      [never, never, never],
      never,
    ],
    ["it has lost the clients", { hasLostClients: true, down: ["n2"] }, [never, never, never], never],
    ["a link is broken", { cutOffFrom: ["n2"] }, [planned, never, other], never],
    ["a link is broken, and it leads", { cutOffFrom: ["n2"], leader: "n1" }, [planned, never, other], other],
  ];
  for (const [when, standing, several, single] of CASES)
    it(`when ${when}`, async () => {
      assert.deepEqual(await priorities(NODES, standing), several);
      assert.deepEqual(await priorities(["n1"], standing), [single]);
    });
});
