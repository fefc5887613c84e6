import assert from "node:assert/strict";
import { subjectOf } from "../../src/access/subject.js";
import { viewOf } from "../../src/coordinator/index.js";
import { keyPage } from "../../src/coordinator/key-pages.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { Simulation } from "../../src/testing/sim/index.js";
import type { v1 } from "../../src/wire/index.js";
import { World } from "../client/world.js";
import { seedOr } from "../soak.js";
import { OneMember } from "./one-member.js";

describe("pages of keys", () => {
  it("have what a search of all keys finds, and examine only what they return", () => {
    const prng = new Simulation(seedOr(1)).seeds.stream("keys");
    const member = new OneMember(new World(), []);
    const { machine } = member;
    member.apply({ raiseLevel: { level: NEWEST_LEVEL, clusterUid: "uid" } });
    const servers = ["a1", "a2", "a3", "b1"];
    for (const name of servers)
      member.register(name, 1, { foreign: true, shares: [], labels: { group: name[0] ?? "" } });
    for (let i = 0; i < 8_000; i++) {
      const key = `${prng.pick(["x/", "y/", "é"])}${prng.below(2_000)}`;
      const { owner: node, epoch = 0 } = machine.key(key) ?? {};
      if (!node) member.apply({ claimKey: { key, node: prng.pick(servers), nodeIncarnation: 1 } });
      else if (prng.chance(0.5)) member.apply({ releaseKey: { key, node, nodeIncarnation: 1, epoch } });
      else member.apply({ handOverKey: { key, node, nodeIncarnation: 1, epoch, to: prng.pick(servers) } });
    }
    let examined = 0;
    const keysInOrder = machine.keysInOrder.bind(machine);
    machine.keysInOrder = function* (...what) {
      for (const head of keysInOrder(...what)) yield (examined++, head);
    };
    const view = viewOf(subjectOf({}), member.replica);
    const queries: v1.IKeysQuery[] = [
      {},
      { node: "a2" },
      { group: "a" },
      { prefix: "y/1" },
      { group: "b", prefix: "é" },
    ];
    for (const query of queries) {
      const listed: unknown[] = [];
      for (let after: string | null = ""; after !== null; examined = 0) {
        const { keys, nextKey } = keyPage(machine, { ...query, after, limit: prng.between(1, 300) }, view);
        assert.ok(examined <= keys.length + 2, `${examined} for ${keys.length}`);
        listed.push(...keys.map(({ key }) => key));
        after = nextKey || null;
      }
      const wanted = [...machine.keyHeads(query.node ?? "")].filter(
        ({ key, owner }) => key.startsWith(query.prefix ?? "") && owner.startsWith(query.group ?? ""),
      );
      assert.ok(wanted.length > 100);
      assert.deepEqual(listed, wanted.map(({ key }) => key).sort());
    }
  });
});
