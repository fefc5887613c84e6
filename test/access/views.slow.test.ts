import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Metadata } from "@grpc/grpc-js";
import { connectKeys } from "../../src/client/index.js";
import { FORWARDED_FOR, ON_BEHALF_OF } from "../../src/protocols/grpc/forward.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { until } from "../until.js";
import { PROTO_RPCS } from "./contracts.js";
import { type FileSession, GuardedNode, type Name, READING, WITHIN_MS, WRITING } from "./guarded-node.js";

describe("what a caller is shown", function () {
  this.timeout(120_000);
  let at: GuardedNode;
  const secrets = {
    blob: randomBytes(16),
    key: randomBytes(16),
    instance: randomBytes(16),
    guid: randomBytes(16),
  };
  let owner: FileSession;
  let handleId: Uint8Array;
  let fromRevision: number;

  after(() => at.stop());
  before(async () => {
    at = new GuardedNode(true);
    await at.start();
    fromRevision = Number((await at.rpc<v1.INodeState>("n1", "Admin/GetStatus")).replies[0]?.applied);
    owner = await at.session("writer");
    const { blob, key, instance, guid } = secrets;
    const asked = { ...WRITING, path: "salaries", disposition: v1.Disposition.CREATE, shareMode: {} };
    const { open } = await owner.must({
      open: {
        ...asked,
        blob,
        createGuid: guid,
        appInstance: { id: instance },
        lease: { key, state: 1, version: 2 },
      },
    });
    handleId = open?.handle?.persistent ?? new Uint8Array(0);
    await owner.must({
      lock: { handle: open?.handle ?? null, elements: [{ length: 1, exclusive: true }] },
    });
  });

  /** Each reply that a caller gets of lists, events, watches and queries, as text. */
  async function shownTo(name: Name): Promise<Map<string, string>> {
    const { sessionId } = owner.info;
    const asked: (readonly [string, object])[] = [
      ...PROTO_RPCS.filter(({ path }) => /Admin\/(List(?!Users)|Get)/.test(path)).map(
        ({ path }) => [path, { fromRevision, includeClosed: true }] as const,
      ),
      ["Admin/ListHandles", { filterShare: "none" }],
      ["Admin/PlanTransfer", { share: "none" }],
      ["Admin/Explain", { kind: "handle", id: Buffer.from(handleId).toString("hex") }],
      ["Admin/Explain", { kind: "session", id: String(sessionId) }],
      ["Admin/Explain", { kind: "node", id: "n1" }],
      ["Admin/ListEvents", { kinds: ["share"] }],
      ...[
        { sessionId },
        { handleId },
        { file: { share: "plans", path: "salaries" } },
        { nodes: {} },
        { cluster: {} },
        { effects: {} },
        { owned: { node: "n1", incarnation: 1 } },
      ].map((query) => ["Coordinator/Query", query] as const),
    ];
    const waiter = await at.session("reader");
    await waiter.call({ open: { ...READING, path: "salaries" } });
    const shown = new Map<string, string>();
    for (const [i, [method, request]] of asked.entries()) {
      const { replies, error } = await at.rpc(name, method, request);
      shown.set(`${method} ${i}`, textOf([replies, error?.message, error?.extras.next]));
    }
    const watched: v1.IWatchResponse[] = [];
    const watch = at.stream<v1.IWatchResponse>(name, "/holdfast.v1.Coordinator/Watch");
    watch.on("data", (response: v1.IWatchResponse) => watched.push(response)).end({ fromRevision });
    const last = waiter.info.sessionId;
    await until("the watch has all", WITHIN_MS, () =>
      watched.some(({ events }) => events?.some((event) => event.sessionId === last)),
    );
    watch.cancel();
    return shown.set("Watch", textOf(watched));
  }

  /** Messages write their bytes in base64. */
  const base64 = (bytes: Uint8Array | null | undefined) => Buffer.from(bytes ?? []).toString("base64");
  const textOf = (value: unknown) =>
    JSON.stringify(value, (_, each: unknown) =>
      typeof each === "bigint" ? String(each) : each instanceof Uint8Array ? base64(each) : each,
    );
  const having = (shown: Map<string, string>, text: string) =>
    [...shown]
      .filter(([, reply]) => reply.includes(text))
      .map(([method]) => /(\w+)( \d+)?$/.exec(method)?.[1]);

  it("has nothing of a share that the caller may not use, and no secret of another", async () => {
    for (const name of ["stranger", "reader", "operator", "n1"] as const) {
      const shown = await shownTo(name);
      for (const [what, secret] of Object.entries({ ...secrets, token: owner.info.resumeToken }))
        assert.deepEqual([name, what, having(shown, base64(secret))], [name, what, []]);
      assert.equal(having(shown, base64(owner.guid)).length > 0, name === "operator" || name === "n1", name);
      if (name === "stranger")
        assert.deepEqual([having(shown, "plans"), having(shown, "salaries")], [[], []]);
      else
        for (const method of ["ListHandles", "ListLocks", "ListWaits", "ListEvents", "Explain", "Watch"])
          assert.ok(having(shown, "salaries").includes(method), `${name} ${method}`);
    }
    assert.ok(having(await shownTo("writer"), base64(secrets.blob)).includes("ListHandles"));
  });

  it("lets a foreign file server keep its keys, and take no sessions", async () => {
    const keys = connectKeys({
      nodes: [at.grpcAddress],
      server: "stranger",
      incarnation: 1,
      tls: at.pems("stranger"),
    });
    const { epoch } = await keys.claim("k", new Uint8Array([1]));
    const as = { node: "stranger", nodeIncarnation: 1 };
    const effect = { kind: v1.EffectKind.EFFECT_FOREIGN, key: "k" };
    const begun = await at.rpc<v1.ICommandResult>("stranger", "Coordinator/BeginEffect", {
      fence: { ...as, epoch },
      effect,
    });
    const [response] = (await at.rpc<v1.IStateAnswer>("stranger", "Coordinator/Query", { key: "k" })).replies;
    const effectId = begun.replies[0]?.effect?.effect?.id;
    assert.deepEqual([response?.keys?.length, response?.effects?.map(({ id }) => id)], [1, [effectId]]);
    assert.equal((await at.rpc("stranger", "Coordinator/FinishEffect", { ...as, effectId })).error, null);
    const labels = { console: "https://elsewhere.example/" };
    const node = { name: "stranger", incarnation: 1, labels };
    assert.equal(
      (await at.rpc("stranger", "Coordinator/RegisterNode", { node })).error?.code,
      ErrorCode.PERMISSION_DENIED,
    );
    assert.equal(
      (await at.rpc("stranger", "Coordinator/RegisterNode", { node: { ...node, foreign: true } })).error,
      null,
    );
    const page = (await at.console("operator", "GET /")).resume();
    assert.match(
      String(page.headers["content-security-policy"]),
      /connect-src 'self' https:\/\/localhost:\d+;/,
    );
    keys.close();
  });

  it("has the audit log believe a member alone about where a call came from", async () => {
    const claim = new Metadata();
    claim.set(ON_BEHALF_OF, Buffer.from("reader"));
    claim.set(FORWARDED_FOR, "192.0.2.1:1");
    for (const name of ["n1", "stranger"] as const)
      await (await at.session(name, claim)).call({ remove: { share: "plans", path: "claimed" } });
    const lines = () => at.audited().filter(({ path }) => path === "/claimed");
    await until("both are written", WITHIN_MS, () => lines().length === 2);
    assert.deepEqual(
      lines().map(({ user, address }) => [user, address === "192.0.2.1:1"]),
      [
        ["reader", true],
        ["stranger", false],
      ],
    );
  });

  it("follows the rights of the moment, on a watch that runs", async () => {
    const seen: string[] = [];
    const watch = at.stream<v1.IEventsChunk>("reader", "/holdfast.v1.Admin/ListEvents");
    watch
      .on("data", ({ events }: v1.IEventsChunk) => seen.push(...(events ?? []).map(({ text }) => text ?? "")))
      .end({ follow: true });
    const open = (share: string, path: string) =>
      owner.must({ open: { ...WRITING, share, path, disposition: v1.Disposition.CREATE } });
    await open("plans", "early");
    await until("it is shown", WITHIN_MS, () => seen.join().includes("/early"));
    at.configure({ readers: [], operators: ["chief"] });
    at.node.reload();
    await until(
      "the operator is none",
      WITHIN_MS,
      async () =>
        (await at.rpc("operator", "Admin/ScheduleNode")).error?.code === ErrorCode.PERMISSION_DENIED,
    );
    await open("plans", "late");
    await open("open", "last");
    await until("the last is shown", WITHIN_MS, () => seen.join().includes("/last"));
    assert.doesNotMatch(seen.join(), /\/late/);
    watch.cancel();
  });
});
