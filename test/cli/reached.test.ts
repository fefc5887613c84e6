import assert from "node:assert/strict";
import { promisify } from "node:util";
import { type sendUnaryData, Server, ServerCredentials } from "@grpc/grpc-js";
import type { Response } from "../../src/admin/ask.js";
import type { CliContext } from "../../src/cli/context.js";
import { chosen, reach } from "../../src/cli/reached.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";

const OURS = "1111111122222222";
const THEIRS = "9999999900000000";

function look(uids: Record<string, string | null>) {
  const said: string[] = [];
  const context = {
    endpoints: Object.keys(uids),
    say: (text: string) => said.push(text),
  } as unknown as CliContext;
  const responses = Object.entries(uids).map(
    ([address, clusterUid]): Response<v1.INodeState> =>
      clusterUid === null
        ? { address, error: new HoldfastError(ErrorCode.NOT_READY, "down") }
        : { address, value: { clusterId: "lab", clusterUid } },
  );
  return { said, ...chosen(context, responses) };
}

describe("the cluster that a command reaches", () => {
  it("is named, and keeps endpoints that say nothing about it", () => {
    const { context, cluster, said } = look({ "a:1": OURS, "b:1": null, "c:1": "" });
    assert.equal(cluster, "lab (11111111)");
    assert.deepEqual(context.endpoints, ["a:1", "b:1", "c:1"]);
    assert.deepEqual(said, []);
    assert.equal(look({ "a:1": "" }).cluster, "lab");
  });

  it("is the one of most endpoints; the others are left out, which is said", () => {
    const { context, said } = look({ "a:1": THEIRS, "b:1": OURS, "c:1": OURS });
    assert.deepEqual(context.endpoints, ["b:1", "c:1"]);
    assert.deepEqual(said, ["a:1 ignored: not in cluster lab (11111111)"]);
  });

  it("is asked for where as many lead to one as to another", () => {
    assert.throws(
      () => look({ "a:1": THEIRS, "b:1": OURS }),
      /different clusters: lab \(99999999\) at a:1; lab \(11111111\) at b:1/,
    );
  });
});

describe("nodes that stall when a command asks for their cluster", () => {
  const STALL_MS = 1_200;
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.forceShutdown();
  });

  async function stalled(...uids: string[]): Promise<CliContext> {
    const stall = new Promise((wake) => setTimeout(wake, STALL_MS));
    const endpoints: string[] = [];
    for (const clusterUid of uids) {
      const server = new Server();
      servers.push(server);
      server.addService(services.Admin, {
        GetStatus: (_call: unknown, done: sendUnaryData<v1.INodeState>) =>
          void stall.then(() => done(null, { clusterId: "lab", clusterUid })),
      });
      const bind = promisify(server.bindAsync.bind(server));
      endpoints.push(`127.0.0.1:${await bind("127.0.0.1:0", ServerCredentials.createInsecure())}`);
    }
    return { endpoints, timeoutMs: 30_000 } as unknown as CliContext;
  }

  it("are waited for, so that it names the cluster and refuses two different ones", async () => {
    const [one, two] = await Promise.all([stalled(OURS, OURS), stalled(OURS, THEIRS)]);
    const [reached] = await Promise.all([
      reach(one),
      assert.rejects(reach(two), { code: ErrorCode.WRONG_CLUSTER }),
    ]);
    assert.equal(reached.cluster, "lab (11111111)");
  });
});
