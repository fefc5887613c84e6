import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Policy, Subject } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import { Authority } from "../../src/cli/certs/authority.js";
import { certifyGroup } from "../../src/cli/commands/certs.js";
import { makeContext } from "../../src/cli/context.js";
import { connect, connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { rejectCommand } from "../../src/coordinator/caller-gate.js";
import type { StateView } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { OneNode } from "../node/shares/one-node.js";
import { until } from "../until.js";
import { WITHIN_MS } from "./guarded-node.js";

const DENIED = { code: ErrorCode.PERMISSION_DENIED };
const OTHER_NAME = { code: ErrorCode.ACCESS_DENIED };

describe("groups of file servers with TLS and default settings", () => {
  const node = new OneNode(true);
  const opened: ResumeKeys[] = [];
  const folder = join(node.directory, "certs");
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
    await node.start([]);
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

  it("have private locks once tls.keyGroups lists them", async () => {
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
      node.configure([], { tls: { ...tls, keyGroups: { billing: ["anna"] } } });
      await until(
        "the lock is hidden",
        WITHIN_MS,
        async () => (await paths("cron")) === ".locks/billing-report",
      );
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
  const register = (name: string, group: string, level: number, keyGroups = {}) => {
    const node: v1.INodeRecord = { name, foreign: true, labels: group ? { group } : {} };
    const state = { node: find, cluster: () => ({ level }) } as unknown as StateView;
    const error = rejectCommand(subject(name, keyGroups), { registerNode: { node } }, state);
    return error?.next ?? `group ${node.labels?.["group"] ?? "none"}`;
  };

  for (const level of [13, 14])
    it(`keeps its group at cluster version ${level}, and a new one is told what it needs`, () => {
      assert.equal(register("kv-a", "counters", level), "group counters");
      assert.equal(register("plain", "", level), "group none");
      assert.match(
        register("kv-b", "counters", level),
        /holdfast certs group counters, or add kv-b .*keyGroups/,
      );
      assert.equal(register("kv-b", "", level, { "": ["kv-b"] }), "group none");
      assert.match(register("kv-a", "counters", level, { counters: ["kv-b"] }), /add kv-a/);
    });

  it("leaves no events to another group that gets its name", () => {
    const { hasEvent } = new View(subject("cron"), () => []);
    const shown = (revision: number) => hasEvent({ kind: "key-moved", revision, key: { owner: "reused" } });
    assert.deepEqual([shown(49), shown(50)], [false, true]);
  });
});
