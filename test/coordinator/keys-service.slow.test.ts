import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { status } from "@grpc/grpc-js";
import { connectKeys } from "../../src/client/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { services } from "../../src/wire/services.js";
import { OneNode } from "../node/shares/one-node.js";
import { repeats, seedOr } from "../soak.js";
import { until } from "../until.js";
import { NumberedStream } from "./numbered-stream.js";

const WITHIN_MS = 30_000;
type Stream = NumberedStream<v1.IKeysRequest, v1.KeysReply>;

describe("the service Keys", function () {
  this.timeout(120_000);
  const node = new OneNode(true);
  const streams: Stream[] = [];
  before(() => node.start([]));
  after(async () => {
    for (const { call } of streams) call.cancel();
    await node.stop();
  });

  function open(certificate = "chief", lastNumber = 0): Stream {
    streams.push(new NumberedStream(node.client(certificate), services.Keys["Serve"], "number", lastNumber));
    return streams.at(-1) as Stream;
  }

  async function joined(request: v1.IJoinRequest, certificate = "chief", lastNumber = 0) {
    const stream = open(certificate, lastNumber);
    const reply = await stream.ask({
      join: { leaseMs: 60_000, address: `${request.server}:80`, ...request },
    });
    return Object.assign(stream, { incarnation: reply.join?.incarnation ?? 0 });
  }

  async function claim(stream: Stream, key: string, more: v1.IClaimRequest = {}) {
    const reply = await stream.ask({ claim: { key, ...more } });
    const { epoch = 0, entries, nextPage } = reply.claim ?? assert.fail(JSON.stringify(reply));
    return { owned: { key, epoch }, entries: (entries ?? []) as v1.Entry[], nextPage };
  }

  const told = (stream: Stream, kind: "gained" | "recalled" | "lost", key: string) =>
    until(`${key} is ${kind}`, WITHIN_MS, () => {
      const at = stream.notices.findIndex((notice) => notice[kind]?.key === key);
      return at < 0 ? null : { key, epoch: stream.notices.splice(at, 1)[0]?.[kind]?.epoch ?? 0 };
    });
  const codeOf = async (reply: Promise<v1.KeysReply>) => (await reply).failure?.code ?? status.OK;
  const put = (json: string) => [{ name: "n", json }];

  it("keeps entries as bytes and JSON, all or nothing, and deletes a key with them", async () => {
    const a = await joined({ group: "plain", server: "plain-a" });
    const { owned } = await claim(a, "plain/k");
    const puts = [
      { name: "b", data: Buffer.from([0, 255]) },
      { name: "a", json: '"é"' },
      { name: "t", json: "1", ttlMs: 3_600_000 },
    ];
    assert.equal(await codeOf(a.ask({ update: { ...owned, puts } })), status.OK);
    const broken = { ...owned, deletes: ["a"], puts: put("{") };
    assert.equal(await codeOf(a.ask({ update: broken })), status.INVALID_ARGUMENT);
    const { entries } = await claim(a, "plain/k");
    assert.deepEqual(
      entries.map(({ name, json, data, ttlMs }) => [name, json ?? [...(data ?? [])], ttlMs > 0]),
      [
        ["a", '"é"', false],
        ["b", [0, 255], false],
        ["t", "1", true],
      ],
    );
    assert.equal(await codeOf(a.ask({ delete: owned })), status.OK);
    assert.deepEqual(await told(a, "lost", "plain/k"), owned);
    assert.equal(await codeOf(a.ask({ update: { ...owned, puts } })), status.ABORTED);
    const again = await claim(a, "plain/k");
    assert.ok(again.entries.length === 0 && (again.owned.epoch ?? 0) > (owned.epoch ?? 0));
  });

  it("takes requests right behind the join, and gives a lease on the caller's clock", async () => {
    const a = open();
    const [, renewed, claimed] = await Promise.all([
      a.ask({ join: { group: "eager", server: "eager-a" } }),
      a.ask({ renew: { nowMs: -5.5 } }),
      a.ask({ claim: { key: "eager/k" } }),
    ]);
    assert.equal(renewed.renew?.untilMs, 9_000 - 5.5);
    assert.ok(claimed.claim?.epoch);
  });

  it("goes on at a new stream, where a claim shuts out what the old one still brings", async () => {
    const old = await joined({ group: "again", server: "again-a" });
    const { owned } = await claim(old, "again/k");
    const next = await joined({ server: "again-a", incarnation: old.incarnation }, "chief", 100);
    assert.deepEqual(await told(next, "gained", "again/k"), owned);
    assert.deepEqual((await claim(next, "again/k")).owned, owned);
    for (const late of [{ update: { ...owned, puts: put("1") } }, { letGo: owned }, { delete: owned }])
      assert.equal(await codeOf(old.ask(late)), status.ABORTED);
    assert.deepEqual((await claim(next, "again/k")).entries, []);
  });

  it("acknowledges no update under a number that was used, or under none", async () => {
    const a = await joined({ group: "careless", server: "careless-a" });
    const { owned } = await claim(a, "careless/k");
    const update = { ...owned, puts: put("1") };
    assert.equal(await codeOf(a.ask({ update }, a.lastNumber)), status.ABORTED);
    assert.equal(await codeOf(a.ask({ update }, 0)), status.INVALID_ARGUMENT);
    assert.deepEqual((await claim(a, "careless/k")).entries, []);
  });

  it("names the owner, and moves a key when that has let go, or has left", async () => {
    const a = await joined({ group: "move", server: "move-a" });
    const b = await joined({ group: "move", server: "move-b" });
    const { owned } = await claim(a, "move/k");
    await a.ask({ update: { ...owned, puts: put("7") } });
    const { failure } = await b.ask({ claim: { key: "move/k" } });
    assert.deepEqual([failure?.code, failure?.ownerAddress], [status.ABORTED, "move-a:80"]);
    // Nobody has asked for it, so it stays.
    assert.equal(await codeOf(a.ask({ letGo: owned })), status.OK);
    assert.deepEqual(await told(a, "gained", "move/k"), owned);

    await node.rpc("Admin/Transfer", { key: "move/k", reason: "a test", operationId: randomUUID() });
    await a.ask({ letGo: await told(a, "recalled", "move/k") });
    const [lost, gained] = [await told(a, "lost", "move/k"), await told(b, "gained", "move/k")];
    assert.ok((owned.epoch ?? 0) <= lost.epoch && lost.epoch < gained.epoch);
    assert.equal((await claim(b, "move/k")).entries[0]?.json, "7");

    assert.equal(await codeOf(b.ask({ leave: {} })), status.OK);
    assert.equal((await b.ended).code, status.OK);
    await told(a, "gained", "move/k");
    await assert.rejects(joined({ server: "move-b", incarnation: b.incarnation }), {
      code: status.NOT_FOUND,
    });
  });

  it("ends an incarnation that does not renew, and admits the next only then", async () => {
    const first = await joined({ group: "late", server: "late-a" });
    await assert.rejects(joined({ group: "late", server: "late-a" }), { code: status.UNAVAILABLE });
    await first.ask({ leave: {} });
    const silent = await joined({ group: "late", server: "late-a", leaseMs: 1_000 });
    assert.equal((await silent.ended).code, status.NOT_FOUND);
    assert.ok((await joined({ group: "late", server: "late-a" })).incarnation > silent.incarnation);
  });

  it("gives two processes that join at once under one name no common incarnation", async () => {
    const joins = await Promise.allSettled([1, 2, 3].map(() => joined({ group: "twins", server: "twin" })));
    assert.equal(joins.filter((each) => each.status === "fulfilled").length, 1);
  });

  it("tells of a key that has expired, and of each of many keys after a join", async () => {
    const a = await joined({ group: "many", server: "many-a" });
    const { owned } = await claim(a, "many/brief", { ttlMs: 1 });
    assert.deepEqual(await told(a, "lost", "many/brief"), owned);
    await Promise.all(Array.from({ length: 700 }, (_, i) => claim(a, `many/${i}`)));
    const next = await joined({ server: "many-a", incarnation: a.incarnation });
    await until(
      "all are told",
      WITHIN_MS,
      () => new Set(next.notices.map(({ gained }) => gained?.key)).size === 700,
    );
  });

  it("never passes off a part of a key for the whole", async () => {
    const a = await joined({ group: "large", server: "large-a" });
    const { owned } = await claim(a, "large/k");
    const names = Array.from({ length: 40 }, (_, i) => `e${10 + i}`);
    const data = Buffer.alloc(limits.entryBytesMax);
    await Promise.all(names.map((name) => a.ask({ update: { ...owned, puts: [{ name, data }] } })));
    assert.equal(await codeOf(a.ask({ claim: { key: "large/k" } })), status.RESOURCE_EXHAUSTED);
    const read: string[] = [];
    for (let page: string | null = ""; page !== null; ) {
      const { entries, nextPage } = await claim(a, "large/k", { page });
      read.push(...entries.map(({ name }) => name));
      page = nextPage || null;
    }
    assert.deepEqual(read, names);

    const pem = (file: string) => readFileSync(join(node.directory, "certs", file));
    const tls = { ca: pem("ca.crt"), cert: pem("chief.crt"), key: pem("chief.key") };
    const library = connectKeys({
      nodes: [`localhost:${node.ports.grpc}`],
      tls,
      server: "large-b",
      group: "large",
    });
    await library.claim("large/state", Buffer.from("of the library"));
    await library.leave();
    assert.equal(await codeOf(a.ask({ claim: { key: "large/state" } })), status.FAILED_PRECONDITION);
  });

  it("keeps another certificate from a group's servers, keys and notices", async () => {
    const own = await joined({ group: "secret", server: "secret-a" });
    const { owned } = await claim(own, "secret/k");
    const denied = { code: status.PERMISSION_DENIED };
    await assert.rejects(joined({ group: "secret", server: "spy" }, "anna"), denied);
    await assert.rejects(joined({ server: "secret-a", incarnation: own.incarnation }, "anna"), denied);
    await assert.rejects(joined({ server: "n1", incarnation: 1 }, "anna"), denied);
    const anna = await joined({ server: "anna-a" }, "anna");
    for (const request of [
      { claim: { key: "secret/k" } },
      { update: owned },
      { delete: owned },
      { letGo: owned },
    ])
      assert.equal(await codeOf(anna.ask(request)), status.PERMISSION_DENIED);
    await own.ask({ delete: owned });
    await claim(anna, "anna/k");
    assert.deepEqual(anna.notices, []);
  });

  it("says what is wrong with a join, and responds to each odd request after one", async () => {
    const invalid = { code: status.INVALID_ARGUMENT };
    await assert.rejects(open().ask({ claim: { key: "k" } }), invalid);
    for (const request of [
      { server: "" },
      { server: "odd-a", leaseMs: 999 },
      { server: "odd-a", leaseMs: 60_001 },
    ])
      await assert.rejects(joined(request), invalid);
    const a = await joined({ group: "odd", server: "odd-a" });
    const random = Prng.fromSeed(seedOr(1));
    const { owned } = await claim(a, "odd/k");
    const text = () => random.pick(["", "odd/k", "odd/k", "\0", "__proto__", "é".repeat(257), "null"]);
    const epoch = () => random.pick([0, owned.epoch, owned.epoch, (2n ** 64n - 1n) as never]) ?? 0;
    const entry = () => ({
      name: text(),
      ttlMs: random.pick([0, 2 ** 32 - 1]),
      ...random.pick([{}, { json: text() }]),
    });
    const kinds: (() => v1.IKeysRequest)[] = [
      () => ({}),
      () => ({ renew: { nowMs: random.pick([Number.NaN, Infinity, 0]) } }),
      () => ({
        claim: { key: text(), page: random.pick([null, text()]), ttlMs: random.pick([0, 2 ** 32 - 1]) },
      }),
      () => ({ update: { key: text(), epoch: epoch(), puts: [entry(), entry()], deletes: [text()] } }),
      () => ({ letGo: { key: text(), epoch: epoch() } }),
      () => ({ delete: { key: text(), epoch: 0 } }),
    ];
    const replies = await Promise.all(
      Array.from({ length: repeats(300, 20_000) }, () => a.ask(random.pick(kinds)())),
    );
    const expected = [status.INVALID_ARGUMENT, status.ABORTED, status.RESOURCE_EXHAUSTED];
    for (const { failure } of replies)
      assert.ok(!failure || expected.includes(failure.code ?? 0), failure?.message ?? "");
    await assert.rejects(a.ask({ join: { server: "odd-a" } }), invalid);
  });
});
