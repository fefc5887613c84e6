import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { Client, credentials, status } from "@grpc/grpc-js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { services } from "../../src/wire/services.js";
import { TestCluster, until } from "../integration/cluster.js";
import { itInSoak } from "../soak.js";
import { NumberedStream } from "./numbered-stream.js";

type Stream = NumberedStream<v1.ILocksRequest, v1.LocksReply>;

describe("the stream of Locks", function () {
  this.timeout(180_000);
  let cluster: TestCluster;
  const clients: Client[] = [];
  const streams: Stream[] = [];
  before(async () => {
    cluster = await TestCluster.start();
    await cluster.cli("lock", "first", "--", "true");
  });
  after(async () => {
    for (const { call } of streams) call.cancel();
    for (const client of clients) client.close();
    await cluster?.destroy();
  });

  function open(node = "n1"): Stream {
    const client = new Client(cluster.node(node).grpc, credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    clients.push(client);
    streams.push(new NumberedStream(client, services.Locks["Stream"], "id"));
    return streams.at(-1) as Stream;
  }
  const holderOf = (name: string) => ({ name, holder: randomUUID() });
  const codeOf = async (reply: Promise<v1.LocksReply>) => (await reply).failure?.code ?? status.OK;

  it("grants each acquire that follows a release at once, at every node", () =>
    cluster.undisturbed(async () => {
      for (const { name } of cluster.nodes) {
        const [stream, lock] = [open(name), randomUUID()];
        const replies = await Promise.all(
          Array.from({ length: 200 }, () => holderOf(lock)).flatMap((mine) => [
            stream.ask({ acquire: { ...mine, waitMs: 0 } }),
            stream.ask({ release: mine }),
          ]),
        );
        assert.deepEqual(
          replies.flatMap(({ failure }) => failure ?? []),
          [],
        );
        const tokens = replies.flatMap(({ acquire }) => acquire?.token ?? []);
        assert.ok(tokens.length === 200 && tokens.every((token, i) => token > (tokens[i - 1] ?? 0)));
      }
    }));

  it("serves later calls while acquires wait, and ends only after their replies", async () => {
    const stream = open();
    const [first, second, third] = [holderOf("queue"), holderOf("queue"), holderOf("queue")];
    const { acquire } = await stream.ask({ acquire: first });
    const [granted, givenUp] = [stream.ask({ acquire: second }), stream.ask({ acquire: third })];
    assert.equal(
      (await stream.ask({ renew: { ...first, token: acquire?.token ?? 0 } })).renew?.validMs,
      57_000,
    );
    await stream.ask({ release: third });
    assert.equal(await codeOf(givenUp), status.FAILED_PRECONDITION);
    stream.call.end();
    await open("n2").ask({ release: first });
    assert.ok(((await granted).acquire?.token ?? 0) > (acquire?.token ?? 0));
    assert.equal((await stream.ended).code, status.OK);
  });

  it("passes over the waiters of a stream that has gone", async () => {
    const [staying, leaving] = [open(), open("n2")];
    const first = holderOf("gone");
    await staying.ask({ acquire: first });
    leaving.ask({ acquire: holderOf("gone") }).catch(() => {});
    const waiters = (count: number) =>
      until(`${count} wait`, 60_000, async () => {
        const locks = await cluster.items<{ waiters: unknown[] }>("locks");
        return locks.flatMap((lock) => lock.waiters).length === count;
      });
    await waiters(1);
    leaving.call.cancel();
    await waiters(0);
    await staying.ask({ release: first });
    assert.equal(await codeOf(staying.ask({ acquire: { ...holderOf("gone"), waitMs: 0 } })), status.OK);
  });

  it("fails a call with the status of the unary one, and goes on", async () => {
    const stream = open();
    await stream.ask({ acquire: holderOf("taken") });
    const requests = [
      {},
      { acquire: { name: "x" } },
      { acquire: { ...holderOf("taken"), waitMs: 0 } },
      { renew: holderOf("x") },
    ];
    assert.deepEqual(await Promise.all(requests.map((request) => codeOf(stream.ask(request)))), [
      status.INVALID_ARGUMENT,
      status.INVALID_ARGUMENT,
      status.FAILED_PRECONDITION,
      status.NOT_FOUND,
    ]);
  });

  itInSoak("reads a release behind as many waiters as a stream may have, and rejects one more", async () => {
    const stream = open();
    const holders = [holderOf("full-0"), holderOf("full-1")];
    for (const mine of holders) await stream.ask({ acquire: { ...mine, timeoutMs: 300_000 } });
    const waits = Array.from({ length: limits.waitersPerStreamMax + 1 }, (_, i) =>
      stream.ask({ acquire: holderOf(`full-${i % 2}`) }),
    );
    for (const wait of waits) wait.catch(() => {});
    assert.equal(await codeOf(waits.at(-1) ?? assert.fail()), status.RESOURCE_EXHAUSTED);
    await stream.ask({ release: holders[0] ?? null });
    assert.equal(await codeOf(waits[0] ?? assert.fail()), status.OK);
  });
});
