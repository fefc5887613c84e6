import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { askAny, askEach } from "../../../src/admin/ask.js";
import { connect, type Handle, type Session } from "../../../src/client/index.js";
import { realScheduler } from "../../../src/runtime/index.js";
import { within } from "../../../src/runtime/wait.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { until } from "../cluster.js";
import { seedOr } from "../../soak.js";
import { GrpcFuzzer } from "./grpc.js";
import { type Fuzzer, Odd } from "./odd.js";
import { Rig, WITHIN_MS } from "./rig.js";
import { SmbFuzzer } from "./smb.js";
import { DavFuzzer } from "./webdav.js";

const SEED = seedOr(1);
/** Of each protocol, between two failovers. */
const REQUESTS = Number(process.env["REQUESTS"] ?? 200);
/** A request may wait for a lock or a lease for ever: the next one goes out beside it. */
const TIMEOUT_MS = 30;

describe(`odd requests over SMB, WebDAV and gRPC (SEED=${SEED})`, function () {
  this.timeout(600_000);
  const seen = new Map<string, number>();
  let rig: Rig;
  let fuzzers: Readonly<Record<string, Fuzzer>>;
  let grpc: GrpcFuzzer;
  let bystander: Session;
  let kept: Handle;

  before(async () => {
    rig = await Rig.create();
    mkdirSync(join(rig.cluster.share, "d/e"), { recursive: true });
    await rig.start("n1", "n2", "n3");
    grpc = new GrpcFuzzer(rig);
    fuzzers = { smb: new SmbFuzzer(rig), webdav: new DavFuzzer(rig), grpc };
    bystander = await connect({ nodes: rig.cluster.nodes.map((node) => node.grpc), deadlineMs: WITHIN_MS });
    kept = await bystander.open("demo:/bystander", { disposition: "create" });
    await kept.write(0, Buffer.from("safe"));
  });
  after(async () => {
    if (process.env["REPORT"]) console.log(Object.fromEntries(seen));
    grpc?.close();
    await bystander?.close();
    await rig?.destroy();
  });

  const send = (node: string, round: number) =>
    Promise.all(
      Object.entries(fuzzers).map(async ([protocol, fuzzer], i) => {
        const odd = new Odd(Prng.fromSeed(SEED * 100 + round * 10 + i));
        await fuzzer.moveTo(node);
        for (let sent = 0; sent < REQUESTS; sent++) {
          const noted = fuzzer.request(odd).then((status) => {
            seen.set(`${protocol} ${status}`, (seen.get(`${protocol} ${status}`) ?? 0) + 1);
          });
          // On a loaded machine it may only be late: a node that has answered a consistent read has caught up.
          if ((await within(realScheduler, TIMEOUT_MS, noted)) === "late")
            await Promise.race([noted, rig.caughtUp(node)]);
        }
      }),
    );

  /** The node's sessions have new owners, and what they had in progress is resolved. */
  const failOver = async (node: string) => {
    await rig.kill(node);
    await until(`no session is at ${node}`, WITHIN_MS, async () => {
      const { sessions } = await askAny(rig.admin, "ListSessions", {});
      return sessions?.every(({ owner }) => owner !== node);
    });
  };

  it("end no node and hold no event loop, nor does the failover of what they have left", async () => {
    const held = [await rig.unharmedBy(() => send("n1", 0))];
    let isFirst = true;
    held.push(
      await rig.unharmedBy(async () => {
        if (!isFirst) await rig.start("n1").then(() => send("n1", 0));
        isFirst = false;
        await failOver("n1");
        await send("n2", 1);
      }),
    );
    console.log(`      longest hold: ${held.join(", ")} ms`);
  });

  it("leave a state that a node can start with, and a bystander's file as it was", async () => {
    await rig.start("n1");
    await until("no operation stays pending", WITHIN_MS, async () => {
      for (const response of await askEach(rig.admin, "GetStatus", {}))
        assert.doesNotMatch(
          "value" in response ? String(response.value.errors) : assert.fail(response.error),
          /stays? pending/,
        );
      return true;
    });
    assert.equal(Buffer.from(await kept.read(0, 100)).toString(), "safe");
  });

  it("cause no internal error", () => {
    assert.deepEqual(
      [...seen.keys()].filter((status) => status.includes(" FAULT")),
      [],
    );
  });

  it("come far enough to matter", () => {
    for (const protocol of Object.keys(fuzzers))
      assert.ok(
        (seen.get(`${protocol} SUCCESS`) ?? 0) >= REQUESTS / 20,
        `hardly any request of ${protocol} came far`,
      );
  });
});
