import assert from "node:assert/strict";
import { NameService } from "../../src/auth/host/name-service.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { quiet, World } from "../filenode/world.js";
import { repeats, seedOr } from "../soak.js";
import { NameHost } from "./name-hosts.js";
import { linesOf } from "../conditions.js";

const ANNA = { name: "OFFICE\\anna 2", sid: "S-1-5-21-1-2-3-1103", uid: 1103, gids: [513, 700] };
const BEN = { name: "OFFICE\\ben", sid: "S-1-5-21-1-2-3-1104", uid: 1104, gids: [513] };
const HERS = "1103 513,700";

describe("ids from the hosts' name service", () => {
  let time: World["time"];
  let n1: NameHost, n2: NameHost;
  const newHost = (name: string, ...peers: NameHost[]) =>
    Object.assign(new NameHost(name, time.runtime(1), [ANNA, BEN]), { peers });

  function now({ ids }: NameHost, { name, sid } = ANNA): string {
    try {
      const found = ids.ofDomainUser(name, sid);
      return found ? `${found.uid} ${found.gids.join()}` : "nobody";
    } catch (error) {
      const { code } = HoldfastError.from(error);
      if (code === ErrorCode.NOT_READY) return "waits";
      assert.equal(code, ErrorCode.ACCESS_DENIED);
      return "denied";
    }
  }
  async function pass(seconds: number): Promise<void> {
    time.advance(seconds * 1_000);
    await quiet();
  }
  async function soon(host: NameHost, user = ANNA, seconds = 0): Promise<string> {
    now(host, user);
    await pass(seconds);
    return now(host, user);
  }

  beforeEach(() => {
    ({ time } = new World());
    n2 = newHost("n2");
    n1 = newHost("n1", n2);
  });

  it("are cached, and refreshed in the background", async () => {
    assert.deepEqual([now(n1), await soon(n1)], ["waits", HERS]);
    n1.users = [{ ...ANNA, gids: [513] }];
    await pass(299);
    assert.equal(await soon(n1), HERS);
    await pass(2);
    assert.deepEqual([now(n1), await soon(n1), linesOf(n1.ids.conditions())], [HERS, "1103 513", []]);
  });

  it("do not give a user who comes back a group that she has left", async () => {
    await soon(n1);
    n1.users = [{ ...ANNA, gids: [513] }];
    await pass(601);
    assert.deepEqual([now(n1), await soon(n1)], ["waits", "1103 513"]);
  });

  for (const state of ["stopped", "hung"] as const)
    it(`stay at all nodes while the service is ${state}, and only unknown users are denied`, async () => {
      await soon(n1);
      const started = newHost("n3", n2);
      for (const host of [n1, n2, started]) host.state = state;
      await pass(301);
      assert.deepEqual([now(n1, BEN), now(n1)], ["waits", HERS]);
      assert.equal(await soon(n2, ANNA, 0.5), HERS);
      assert.equal(await soon(started, ANNA, 5), HERS);
      assert.deepEqual([now(n1, BEN), now(n1)], ["denied", HERS]);
      assert.match(
        linesOf(n1.ids.conditions()).join("\n"),
        /no uid for OFFICE.ben.*\n.*fails for OFFICE.anna/,
      );
      n1.state = n2.state = "up";
      await pass(11);
      assert.deepEqual([linesOf(n1.ids.conditions()), now(n1, BEN)], [[], "1104 513"]);
    });

  it("keep their groups if only the lookup of groups fails", async () => {
    await soon(n1);
    n1.users = n2.users = [{ ...ANNA, gids: [] }];
    await pass(301);
    assert.equal(await soon(n1), HERS);
  });

  it("are not taken from hosts that disagree, which are named", async () => {
    n2.users = [{ ...ANNA, uid: BEN.uid }];
    assert.equal(await soon(n1), HERS);
    assert.match(linesOf(n1.ids.conditions()).join(), /is different at n2/);
    const started = newHost("n3", n1, n2);
    n1.state = started.state = "stopped";
    await pass(301);
    assert.deepEqual([await soon(n1), await soon(started)], [HERS, "denied"]);
  });

  it("do not go to another account with the same name, nor to computers and system accounts", async () => {
    await soon(n1);
    assert.equal(await soon(n1, { ...ANNA, sid: BEN.sid }), "denied");
    n1.users = [{ ...BEN, uid: 0 }];
    assert.deepEqual([await soon(n1, BEN), now(n1, { ...BEN, name: "OFFICE\\PC$" })], ["nobody", "nobody"]);
  });

  it("are looked up for a domain user while an NFS client claims uids without end", async () => {
    n1.state = "hung";
    for (let uid = 0; uid < 1_000; uid++) assert.throws(() => n1.ids.ofUid(uid), /being looked up/);
    assert.equal(n1.programsRun, 16);
    n1.state = "up";
    assert.equal(await soon(n1), HERS);
  });

  it("are only numbers that getent has printed", async () => {
    const { random } = time.runtime(seedOr(1));
    const fields = ["", " ", "a", "-1", "1e3", "0x0", "4294967295", "\n", "77", "77", "77", "77"];
    const text = (separator: string) =>
      ["u", ...Array.from({ length: random.below(6) }, () => fields[random.below(fields.length)])].join(
        separator,
      );
    const service = new NameService(
      async ([, , database]) => ({ failure: "", stdout: text(database === "passwd" ? ":" : " ") }),
      false,
    );
    const seen = new Set<string>();
    for (let i = 0; i < repeats(2_000, 50_000); i++)
      seen.add(JSON.stringify(await service.user("u").catch(() => null)));
    assert.deepEqual([...seen].sort(), ["null", '{"uid":77,"gid":77,"gids":[77]}']);
  });
});
