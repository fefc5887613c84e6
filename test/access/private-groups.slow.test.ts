import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type Policy, Subject } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import { Authority } from "../../src/cli/certs/authority.js";
import { certifyGroup } from "../../src/cli/commands/certs.js";
import { makeContext } from "../../src/cli/context.js";
import { connect, connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { rejectCommand } from "../../src/coordinator/caller-gate.js";
import type { AuditEntry } from "../../src/runtime/audit.js";
import type { StateView } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";
import { OneNode } from "../node/shares/one-node.js";
import { until } from "../until.js";
import { WITHIN_MS } from "./guarded-node.js";

const DENIED = { code: ErrorCode.PERMISSION_DENIED };
const OTHER_NAME = { code: ErrorCode.ACCESS_DENIED };

describe("groups of file servers with TLS and default settings", () => {
  const node = new OneNode(true);
  const opened: ResumeKeys[] = [];
  const folder = join(node.directory, "certs");
  const audit = join(node.directory, "audit");
  const tlsOf = (name: string) => {
    const pem = (file: string) => readFileSync(join(folder, file));
    return { ca: pem("ca.crt"), cert: pem(`${name}.crt`), key: pem(`${name}.key`) };
  };
  const server = (certificate: string, name: string, group = "") => {
    const nodes = [`localhost:${node.ports.grpc}`];
    opened.push(connectKeys({ nodes, tls: tlsOf(certificate), server: name, group, leaseMs: 30_000 }));
    return opened.at(-1) as ResumeKeys;
  };
  const listed = async (certificate: string) => {
    const { keys } = await node.rpc<v1.IListKeysReply>("Admin/ListKeys", {}, certificate);
    const found = await node.rpc<v1.IFindReply>("Admin/FindLocksAndKeys", {}, certificate);
    const names = keys?.map(({ key }) => key);
    assert.deepEqual(new Set(found.keys?.map(({ key }) => key?.key)), new Set(names));
    assert.equal(found.keysFound, names?.length);
    return names;
  };

  before(async () => {
    await node.start([], { audit: { file: audit } });
    await certifyGroup({ ...makeContext({}, {}), out() {} }, "billing", { folder, days: 2 });
    for (const name of ["cron", "pod-1"]) new Authority(folder).issue(name, [], 2);
    await server("billing", "pod-1", "billing").claim("invoice", Buffer.from("paid"));
  });
  after(async () => {
    for (const keys of opened) keys.close();
    await node.stop();
  });

  it("let pods share their group's certificate, whether they name the group or not", async () => {
    const [first, second] = [server("billing", "pod-2", "billing"), server("billing", "pod-3")];
    await first.claim("moves", Buffer.from("state"));
    await first.leave();
    await second.register();
    assert.equal(String(Buffer.from((await second.get("moves"))?.state ?? [])), "state");
    await assert.rejects(second.claim("moves", Buffer.of()), {
      code: ErrorCode.NOT_OWNER,
      message: /by pod-1/,
    });
    assert.equal((await second.get("invoice"))?.owner, "pod-1");
    assert.deepEqual([await listed("billing"), await listed("chief")], Array(2).fill(["invoice", "moves"]));
  });

  it("keep their keys from every other certificate", async () => {
    const cron = server("cron", "cron");
    const { epoch = 0 } = (await server("billing", "pod-4").get("invoice")) ?? {};
    await assert.rejects(cron.get("invoice"), DENIED);
    await assert.rejects(cron.claim("invoice", Buffer.of(), { expectEpoch: epoch ?? 0 }), DENIED);
    await assert.rejects(server("cron", "cron-2", "billing").register(), {
      ...DENIED,
      message: /the group "billing" is private/,
    });
    await cron.claim("of-cron", Buffer.of());
    assert.deepEqual([await listed("cron"), await listed("anna")], [["of-cron"], []]);
  });

  it("keep their objects and entries from every other certificate, and let their own programs call them", async () => {
    const http = createServer().listen(0, "127.0.0.1");
    await once(http, "listening");
    const [nodes, address] = [
      [`localhost:${node.ports.grpc}`],
      `127.0.0.1:${(http.address() as AddressInfo).port}`,
    ];
    const keys = connectKeys({ nodes, tls: tlsOf("billing"), server: "objects", address, leaseMs: 30_000 });
    opened.push(keys);
    const objects = keys.objects((key) => ({
      request: (_, response) => response.end(key.entries.get<string>("word")),
    }));
    http.on(
      "request",
      objects.route(() => undefined),
    );
    try {
      const epoch = await objects.use("secret", (_, key) =>
        key.update((entries) => entries.set("word", "sesame") && key.epoch),
      );
      assert.equal(await (await server("billing", "report").fetch("secret")).text(), "sesame");
      await assert.rejects(server("cron", "spy").fetch("secret"), DENIED);
      const entriesFor = async (certificate: string) => {
        const page = await node.rpc<v1.IListKeysReply>(
          "Admin/ListKeys",
          { entriesOf: "secret" },
          certificate,
        );
        const query = { key: "secret", entries: {} };
        const answer = await node
          .rpc<v1.IStateAnswer>("Coordinator/Query", query, certificate)
          .catch(() => null);
        return [page.entries?.length, answer?.entries?.length ?? 0];
      };
      assert.deepEqual(
        [await entriesFor("billing"), await entriesFor("cron")],
        [
          [1, 1],
          [0, 0],
        ],
      );
      const updateKey = { key: "secret", node: "objects", epoch, clear: true };
      await assert.rejects(node.rpc("Coordinator/Execute", { updateKey }, "cron"), OTHER_NAME);
      await keys.release("secret", epoch);
      await keys.leave();
    } finally {
      http.close().closeAllConnections();
    }
  });

  it("keep their servers' names, even from a certificate of that name", async () => {
    for (const [certificate, name] of [
      ["cron", "pod-1"],
      ["pod-1", "pod-1"],
      ["cron", "n1"],
    ] as const) {
      await assert.rejects(server(certificate, name).register(), OTHER_NAME);
      const releaseKey = { key: "invoice", node: name };
      await assert.rejects(node.rpc("Coordinator/Execute", { releaseKey }, certificate), OTHER_NAME);
    }
  });

  it("admit a certificate while tls.keyGroups lists it", async () => {
    const tls = { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key", operators: ["chief"] };
    const sees = async () => !!(await listed("anna"))?.includes("invoice");
    node.configure([], { tls: { ...tls, keyGroups: { billing: ["anna"] } } });
    await until("anna is admitted", WITHIN_MS, sees);
    await server("anna", "anna", "billing").register();
    node.configure([], { tls });
    await until("anna is shut out", WITHIN_MS, async () => !(await sees()));
  });

  it("own the keys that begin with their name, and show no outsider which are in use", async () => {
    const [billing, cron] = [server("billing", "pod-5"), server("cron", "cron-3")];
    await billing.claim("billing/used", Buffer.of());
    const nodeIncarnation = 1;
    const calls = (key: string) => [
      cron.claim(key, Buffer.of()),
      cron.get(key),
      cron.store(key, 1, Buffer.of()),
      cron.release(key, 1),
      node.rpc("Coordinator/HandOverKey", { key, node: "cron-3", nodeIncarnation }, "cron"),
      node.rpc("Coordinator/BeginEffect", { effect: { kind: v1.EffectKind.EFFECT_FOREIGN, key } }, "cron"),
      node.rpc("Coordinator/GetKey", { key }, "anna"),
      node.rpc("Admin/Explain", { kind: "key", id: key }, "anna"),
      node.rpc("Admin/PlanTransfer", { key }, "anna"),
    ];
    const closed = { ...DENIED, message: /that begin with billing\/ are private/ };
    for (const key of ["billing/used", "billing/unused"])
      await Promise.all(calls(key).map((call) => assert.rejects(call, closed)));
    await billing.claim("billing/unused", Buffer.of());
    await cron.claim("nobodys/name", Buffer.of());
  });

  it("own their names from when their certificate is first seen, and take none from its holder", async () => {
    const nodes = [`localhost:${node.ports.grpc}`];
    const [cron, keys] = [await connect({ nodes, tls: tlsOf("cron") }), server("cron", "cron-4")];
    try {
      const early = await cron.lock("mail/leader");
      const { epoch } = await keys.claim("mail/early", Buffer.of());
      const observer = cron.observe("mail/leader")[Symbol.asyncIterator]();
      await observer.next();
      const waiter = assert.rejects(cron.lock("mail/leader", { timeoutMs: 3_000 }), DENIED);
      await until("it waits", WITHIN_MS, async () => {
        const { waiters } = await node.rpc<v1.INamedLockState>("Admin/GetLock", { name: "mail/leader" });
        return waiters?.length === 1;
      });
      new Authority(folder).issue("mail", [], 2);
      await assert.rejects(
        node.rpc("Locks/Acquire", { name: "mail/leader", holder: "h", waitMs: 0 }, "mail"),
        {
          code: ErrorCode.LOCK_NOT_GRANTED,
        },
      );
      await keys.store("mail/early", epoch ?? 0, Buffer.of(1));
      await keys.claim("mail/early", Buffer.of());
      await assert.rejects(keys.claim("mail/late", Buffer.of()), DENIED);
      await waiter;
      assert.equal(early.lost.aborted, false);
      await early.release();
      await assert.rejects(cron.lock("mail/leader"), DENIED);
      await assert.rejects(observer.next(), DENIED);
    } finally {
      await cron.close();
    }
  });

  it("are in the audit log with each refusal, forced end and new holder, and not with each turn", async () => {
    const nodes = [`localhost:${node.ports.grpc}`];
    const [anna, cron] = await Promise.all(
      ["anna", "cron"].map((name) => connect({ nodes, tls: tlsOf(name) })),
    );
    try {
      for (let turn = 0; turn < 50; turn++) await (await anna?.lock("report"))?.release();
      await cron?.lock("report");
      const { holders } = await node.rpc<v1.INamedLockState>("Admin/GetLock", { name: "report" });
      await node.rpc("Admin/CloseHandle", {
        handleId: holders?.[0]?.handleId,
        now: true,
        reason: "report hangs",
      });
      await assert.rejects(cron?.lock("billing/report") ?? Promise.resolve(), DENIED);
      const lines = await until("the refusal is noted", WITHIN_MS, () => {
        const all = readFileSync(audit, "utf8")
          .split("\n")
          .filter((line) => line.includes("report"));
        return all.at(-1)?.includes("refused") ? all.map((line) => JSON.parse(line) as AuditEntry) : null;
      });
      assert.deepEqual(
        lines.map(
          ({ user, action, details }) => `${user} ${action} ${details?.["lock"] ?? details?.["now"]}`,
        ),
        [
          "anna lock-granted report",
          "cron lock-granted report",
          "cron lock-ended report",
          "chief CloseHandle true",
          "cron Acquire billing/report",
        ],
      );
    } finally {
      await Promise.all([anna?.close(), cron?.close()]);
    }
  });

  it("have private locks, which tls.keyGroups opens to other certificates", async () => {
    const tls = { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key", operators: ["chief"] };
    const nodes = [`localhost:${node.ports.grpc}`];
    const billing = await connect({ nodes, tls: tlsOf("billing") });
    const cron = await connect({ nodes, tls: tlsOf("cron") });
    const paths = async (certificate: string) => {
      const { handles } = await node.rpc<v1.IListLocksReply>("Admin/ListLocks", {}, certificate);
      return String(handles?.map(({ path }) => path));
    };
    try {
      await billing.lock("billing/run");
      await cron.lock("billing-report");
      assert.deepEqual([await paths("cron"), await paths("anna")], Array(2).fill(".locks/billing-report"));
      node.configure([], { tls: { ...tls, keyGroups: { billing: ["anna"] } } });
      await until("anna sees the lock", WITHIN_MS, async () => (await paths("anna")).includes("billing/run"));
      for (const name of ["billing/other", ".cluster:/.locks/billing/other"]) {
        await assert.rejects(cron.lock(name), DENIED);
        await assert.rejects(node.rpc("Locks/Acquire", { name, holder: "h" }, "cron"), DENIED);
        await assert.rejects(node.rpc("Admin/GetLock", { name }, "cron"), DENIED);
        await assert.rejects(cron.observe(name)[Symbol.asyncIterator]().next(), DENIED);
      }
      await billing.lock("billing/other");
      for (const certificate of ["billing", "anna", "chief"])
        assert.match(await paths(certificate), /billing\/run/);
    } finally {
      await Promise.all([billing.close(), cron.close()]);
    }
  });
});

describe("a server that the cluster knew before groups were private", () => {
  const records: v1.INodeRecord[] = [
    { name: "kv-a", foreign: true, labels: { group: "counters" } },
    { name: "plain", foreign: true },
    { name: "reused", foreign: true, certificate: "cron", labels: { group: "cron" }, groupRevision: 50 },
  ];
  const find = (name: string) => records.find((each) => each.name === name);
  const subject = (name: string, keyGroups = {}) => {
    const no = () => false;
    const policy: Policy = { isMember: no, isConfigured: no, isOperator: no, mayUse: no, node: find };
    return new Subject(name, "", { ...policy, keyGroups: () => keyGroups });
  };
  const register = (name: string, group: string, keyGroups = {}) => {
    const node: v1.INodeRecord = { name, foreign: true, labels: group ? { group } : {} };
    const state = { node: find, cluster: () => ({ level: OLDEST_LEVEL }) } as unknown as StateView;
    const error = rejectCommand(subject(name, keyGroups), { registerNode: { node } }, state);
    return error?.next ?? `group ${node.labels?.["group"] ?? "none"}`;
  };

  it("keeps its group, and a new one is told what it needs", () => {
    assert.equal(register("kv-a", "counters"), "group counters");
    assert.equal(register("plain", ""), "group none");
    assert.match(register("kv-b", "counters"), /holdfast certs group counters, or add kv-b .*keyGroups/);
    assert.equal(register("kv-b", "", { "": ["kv-b"] }), "group none");
    assert.match(register("kv-a", "counters", { counters: ["kv-b"] }), /add kv-a/);
  });

  it("leaves no events to another group that gets its name", () => {
    const { hasEvent } = new View(subject("cron"), () => []);
    const shown = (revision: number) => hasEvent({ kind: "key-moved", revision, key: { owner: "reused" } });
    assert.deepEqual([shown(49), shown(50)], [false, true]);
  });
});
