import assert from "node:assert/strict";
import { ClusterAccounts } from "../../../src/auth/accounts.js";
import { NameHost } from "../../auth/name-hosts.js";
import type { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { NfsWorld } from "./world.js";

const [ANNA, BEN, STAFF] = [2001, 2002, 3000];
const FULL = Array.from({ length: 16 }, (_, i) => 100 + i);
const LOCAL = {
  name: "anna",
  principal: "user:anna",
  ids: { uid: ANNA, gid: ANNA },
  groups: [{ name: "staff", gid: STAFF }],
};

describe("an NFS user with more than 16 groups", () => {
  let world: NfsWorld;
  let a: NfsTalker;
  let team: Buffer;
  let hosts: Map<string, NameHost>;
  const exportWith = (squash: "none" | "root" | "all") =>
    world.export("demo", { modes: true, nfs: [{ from: "192.0.2.0/24", squash }] });
  const lists = (uid: number, gids = FULL) => a.as(uid, uid, ...gids).statusOn(team, ops.readdir(0n));
  function withHostIds(node: string, state: NameHost["state"] = "up"): void {
    const host = new NameHost(node, world.time.runtime(1), [{ name: "ben", uid: BEN, gids: [0, STAFF] }]);
    hosts.set(node, Object.assign(host, { state }));
  }

  beforeEach(async () => {
    world = await NfsWorld.start();
    hosts = new Map();
    for (const name of ["n1", "n2"]) {
      const accounts = new ClusterAccounts({
        clusterId: "",
        members: () => [LOCAL],
        hostIds: () => hosts.get(name)?.ids,
      });
      Object.assign(world.nodeOf(name).node.core, { accounts });
    }
    exportWith("none");
    a = await world.mount("a");
    await a.as(0).on(a.root, ops.setattr({ mode: 0o755 }));
    team = await a.mkdir("team");
    await a.on(team, ops.setattr({ mode: 0o770, group: `${STAFF}` }));
  });
  afterEach(() => assert.deepEqual(world.faults, []));

  it("has those of her local account, unless her list is not full or she is squashed", async () => {
    assert.deepEqual(
      [await lists(ANNA), await lists(ANNA, FULL.slice(1)), await lists(BEN)],
      ["OK", "ACCESS", "ACCESS"],
    );
    exportWith("all");
    assert.equal(await lists(ANNA), "ACCESS");
  });

  it("has those of the host, of which root's group is squashed", async () => {
    withHostIds("n1");
    assert.deepEqual([await lists(BEN), await lists(BEN)], ["DELAY", "OK"]);
    await a.as(0).on(team, ops.setattr({ group: "0" }));
    exportWith("root");
    assert.equal(await lists(BEN), "ACCESS");
  });

  it("holds up no other user while the name service hangs, and then has the groups that were sent", async () => {
    withHostIds("n1", "hung");
    const sent = [STAFF, ...FULL.slice(1)];
    assert.deepEqual([await lists(BEN, sent), await lists(ANNA, [STAFF])], ["DELAY", "OK"]);
    await world.until(hosts.get("n1")?.ids.lookUp({ user: `${BEN}`, sid: "" }) ?? assert.fail());
    assert.equal(await lists(BEN, sent), "OK");
  });

  it("gets the response of a change whose node has died, while the next node looks her up", async () => {
    withHostIds("n2", "hung");
    a.loseNextResponse(() => world.failOver());
    assert.equal(await a.as(ANNA, ANNA, ...FULL).statusOn(team, ops.mkdir("once")), "OK");
  });
});
