import assert from "node:assert/strict";
import type { Replica } from "../../src/replica/api.js";
import { budgetConditions } from "../../src/replica/budget.js";
import { createStateMachine, NEWEST_LEVEL } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { LEAVING } from "../../src/wire/lease-term.js";
import { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { TestCluster } from "./cluster.js";

const SEED = seedOr(1);
const BUDGET = 1024 * 1024;
const OWNER = { node: "a", nodeIncarnation: 1 };

describe("the state's budget", () => {
  let cluster: TestCluster;
  let config: { stateBytesMax: number };

  /** Sends the command again while it is told to. */
  async function run(command: v1.ICommand, at: Replica = cluster.follower()): Promise<v1.ICommandResult> {
    for (;;) {
      const result = await cluster.world.settled(at.propose(command));
      if (result.error?.code !== ErrorCode.OVERLOADED) return result;
      await cluster.world.pass(result.error.retryAfterMs ?? 0);
    }
  }
  async function must(command: v1.ICommand): Promise<v1.ICommandResult> {
    const result = await run(command);
    assert.equal((result.error ?? result.batch?.results?.[0]?.error)?.message, undefined);
    return result;
  }
  const register = (name: string, foreign = true) =>
    must({ registerNode: { node: { name, incarnation: 1, foreign } } });
  const claim = (key: string, bytes = 0) => ({ claimKey: { key, ...OWNER, state: Buffer.alloc(bytes) } });
  const session = (i: number) => ({
    openSession: {
      clientGuid: Buffer.from(String(i).padStart(16)),
      resumeToken: Buffer.alloc(16, 1),
      node: "n1",
      nodeIncarnation: 1,
    },
  });
  const codes = () => {
    const leader = cluster.leader ?? assert.fail();
    return budgetConditions(leader.state.usage(), leader.budget()).map(({ code }) => code);
  };

  /** Returns the first rejection. */
  async function fill(command: (i: number) => v1.ICommand): Promise<v1.IErrorDetail> {
    for (let i = 0; ; i++) {
      const { error } = await run(command(i));
      if (error) return error;
    }
  }

  beforeEach(async () => {
    config = { stateBytesMax: BUDGET };
    cluster = await TestCluster.of(3, SEED, config, createStateMachine);
    await cluster.world.until(
      "the version is raised",
      () => cluster.leader?.state.cluster().level === NEWEST_LEVEL,
    );
    await register("a");
  });

  it("rejects keys beyond their part, warns before, and lets all else go on", async () => {
    const { epoch = null } = (await must(claim("first", 1_000))).key ?? {};
    const effect = { kind: v1.EffectKind.EFFECT_FOREIGN, key: "first" };
    const begin = { beginEffect: { fence: { ...OWNER, epoch }, effect } };
    const effectId = (await must(begin)).effect?.effect?.id ?? 0;
    const seen = new Set<string>();
    const error = await fill((i) => (seen.add(String(codes())), claim(`k${i}`, 5_000)));
    assert.equal(error.code, ErrorCode.DISK_FULL);
    assert.match(`${error.message} ${error.next}`, /^resume keys use 0.6 MiB of the 0.6 MiB .* larger heap/);
    await fill((i) => claim(`small${i}`));
    assert.deepEqual([[...seen].slice(0, 2), codes()], [["", "STATE_NEARLY_FULL"], ["STATE_FULL"]]);

    const store = (bytes: number) => ({
      storeKey: { key: "first", ...OWNER, epoch, state: Buffer.alloc(bytes) },
    });
    for (const growth of [store(60_000), begin])
      assert.equal((await run(growth)).error?.code, ErrorCode.DISK_FULL);
    await must(store(1_000));
    await must({ batch: { commands: [store(60_000), { finishEffect: { ...OWNER, effectId } }] } });
    await register("n1", false);
    await must(session(1));
    await must({ nodeDown: { node: "a", incarnation: 1, cause: LEAVING } });
    await register("b");
    const successor = { node: "b", nodeIncarnation: 1 };
    for (const key of ["first", "k0", "k1"]) {
      const { epoch = null } = (await must({ claimKey: { key, ...successor } })).key ?? {};
      await must({ releaseKey: { key, ...successor, epoch } });
    }
    await cluster.world.pass(500);
    await must({ claimKey: { key: "new", ...successor } });
    assert.deepEqual([...(cluster.leader?.state.usage().keyBytesByServer.keys() ?? [])], ["b"]);
  });

  it("rejects sessions beyond the whole of it", async () => {
    await register("n1", false);
    await fill((i) => claim(`k${i}`, 60_000));
    assert.match(
      (await fill(session)).message ?? "",
      /^the cluster's state uses 1.0 MiB of its budget of 1.0/,
    );
  });

  it("counts what is in flight, and the same after a restart", async () => {
    const batch = (i: number) => ({
      batch: { commands: Array.from({ length: 100 }, (_, j) => claim(`${i}/${j}`)) },
    });
    await cluster.world.settled(
      Promise.all(Array.from({ length: 50 }, (_, i) => cluster.follower().propose(batch(i)))),
    );
    await cluster.world.pass(500);
    const { raftId, state } = cluster.follower();
    const { keyBytes } = state.usage();
    assert.ok(keyBytes > 0 && keyBytes <= cluster.follower().budget().keyBytes, `${keyBytes} bytes`);
    cluster.crash(raftId);
    await cluster.start(raftId);
    await cluster.converged();
    await cluster.world.pass(500);
    assert.equal(cluster.replica(raftId).state.usage().keyBytes, keyBytes);
  });

  it("is that of the smallest member", async () => {
    const { raftId } = cluster.follower();
    config.stateBytesMax = BUDGET / 16;
    cluster.crash(raftId);
    await cluster.start(raftId);
    await cluster.world.pass(1_000);
    assert.notEqual(cluster.leader?.raftId, raftId);
    assert.equal((await run(claim("large", 64_000))).error?.code, ErrorCode.DISK_FULL);
  });
});
