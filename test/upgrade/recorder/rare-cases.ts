/** Runs among the tests of a release, with its harness: logs for the checks of the cluster version that those do not reach. */
import { join } from "node:path";
import { Access } from "../../../src/state/index.js";
import { Attribute } from "../../../src/wire/attributes.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";

type Harness = typeof import("../../state/harness.js");
const { World, guid, ALL, READ, RH, WRITE } = (await import(
  join(process.cwd(), "dist/test/state/harness.js")
)) as Harness;

describe("rare cases", () => {
  for (const whenWanted of [false, true])
    it(`a client closes its orphaned handle${whenWanted ? " when it is wanted" : ""}`, () => {
      const world = new World();
      const before = world.client("anna");
      const handle = world.opened(before);
      world.disconnect(before);
      const after = world.client("anna", "n2", { previousSessionId: before.sessionId });
      world.close(after, handle, undefined, { orphan: true, whenWanted });
      world.open(world.client("ben"), { shareMode: {} });
    });

  it("a fence is recorded before its node is down", () => {
    const world = new World();
    world.opened(world.client("anna"));
    world.run({ nodeDown: { node: "n1", incarnation: 1, beginFence: true } });
    world.register("n1", 2);
    world.run({ nodeDown: { node: "n1", incarnation: 1, cause: "lease lapsed" } });
  });

  it("the client of a POSIX session makes a further connection", () => {
    const world = new World();
    const client = world.client("anna", "n1", { posix: true });
    world.run({ noteConnection: { fence: world.fence(client) } });
  });

  it("a client record, and the fields that cluster version 11 stores", () => {
    const world = new World({ level: 11 });
    const client = world.client("anna", "n1", { posix: true, clientAddress: "192.0.2.7" });
    for (const bytes of [8, limits.largeClientRecordBytesMax + 1])
      world.run({ setClientRecord: { fence: world.fence(client), record: new Uint8Array(bytes).fill(1) } });
    world.run({ setMember: { member: { raftId: 4, name: "n3", learner: true, awaitsVote: true } } });
    const numbers = { ids: { uid: 2001, gid: 100 }, groups: [{ name: "wheel", gid: 0 }] };
    const user = { key: "anna", name: "anna", principal: "user:anna", ...numbers };
    world.run({ setUser: { user, what: "has ids" } });
    const request = { slot: limits.slotsPerSession, sequence: 1 };
    const { openHandle } = world.openCommand(client, { request });
    const labels = v1.PosixAttributes.encode({ mode: 0o640, uid: 2001, gid: 100 }).finish();
    const error = { code: v1.ErrorCode.DISK_FULL, errno: "EDQUOT" };
    world.perform(world.run({ openHandle: { ...openHandle, labels } }), error);
  });

  it("virtual IPs are planned, moved and dropped, and a stale move is rejected", () => {
    const world = new World({ level: 11 });
    const [first, second] = [{ address: "192.0.2.10" }, { address: "192.0.2.11" }];
    world.run({ moveVirtualIps: { moves: [first, second].map((each) => ({ ...each, to: "n1" })) } });
    const moves = [
      { ...first, from: "n1", to: "n2" },
      { ...second, from: "n1", to: "" },
    ];
    for (const requestedBy of ["anna", "ben"]) world.run({ moveVirtualIps: { moves, requestedBy } });
  });

  it("a client reclaims a persistent handle that its former session at the same node still has", () => {
    const world = new World({ level: 11 });
    const handle = world.opened(world.client("anna"), { kind: v1.HandleKind.PERSISTENT });
    world.reconnect(world.client("anna", "n1", { resumeToken: new Uint8Array(16).fill(1) }), handle);
  });

  it("the open of a POSIX session is committed after its client's next one", () => {
    const world = new World({ level: 11 });
    world.client("anna", "n1", { posix: true });
    world.client("anna", "n1", { posix: true, resumeToken: new Uint8Array(16).fill(1), connectedBy: 0 });
  });

  it("a writer sets the sparse attribute", () => {
    const world = new World();
    const client = world.client("anna");
    const handleId = world.opened(client, { access: WRITE }).id ?? null;
    const effect = { kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES, handleId, attributes: Attribute.SPARSE_FILE };
    world.perform(world.run({ beginEffect: { fence: world.fence(client), effect } }));
  });

  it("a handle with the right to change an ACL sets attributes", () => {
    const world = new World();
    const client = world.client("anna");
    const handleId = world.opened(client, { access: Access.writeDac }).id ?? null;
    const effect = { kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES, handleId };
    world.perform(world.run({ beginEffect: { fence: world.fence(client), effect } }));
  });

  it("a client with a login and one address comes to a cordoned node", () => {
    const world = new World();
    world.client("anna", "n1", { login: "token phone" });
    world.run({ scheduleNode: { node: "n1", cordoned: true } });
    const session = { clientGuid: new Uint8Array(16), resumeToken: new Uint8Array(16), principal: "ben" };
    world.run({ openSession: { ...session, node: "n1", nodeIncarnation: 1, oneAddress: true } });
  });

  it("a WebDAV lock is taken on a share that is not continuously available", () => {
    const world = new World();
    const { openHandle } = world.openCommand(world.client("anna"), { share: "plain" });
    world.perform(world.run({ openHandle: { ...openHandle, putsOnly: true } }));
  });

  it("a file is deleted on close while another client caches its handle", () => {
    const world = new World();
    const [anna, ben] = [world.client("anna"), world.client("ben")];
    const handle = world.opened(anna, { access: ALL, deleteOnClose: true });
    world.opened(ben, { access: READ, leaseKey: "k", lease: RH });
    world.close(anna, handle);
  });

  it("the caller of a waiting lock has gone", () => {
    const world = new World();
    const [holder, waiter] = [world.client("anna"), world.client("ben")];
    world.lock(holder, world.opened(holder), 0, 1);
    const elements = [{ offset: 0, length: 1, exclusive: true }];
    world.run(
      world.lockCommand(waiter, world.opened(waiter), elements, { request: { slot: 0, sequence: 1 } }),
    );
    const pendingId = [...world.machine.pending()][0]?.id ?? 0;
    world.run({ cancelPending: { fence: world.fence(waiter), pendingId, callerGone: true } });
  });

  it("a session ends with more handles than one entry closes", () => {
    const world = new World();
    const client = world.client("anna");
    world.file("file");
    const open = () => world.openCommand(client, { access: READ, kind: v1.HandleKind.PLAIN });
    for (let opened = 0; opened <= limits.closesPerEntryMax; opened += limits.batchCommandsMax)
      world.run({ batch: { commands: Array.from({ length: limits.batchCommandsMax }, open) } });
    world.disconnect(client);
    world.pass(1);
  });

  it("too many locks wait for one file", () => {
    const world = new World();
    const [holder, waiter] = [world.client("anna"), world.client("ben")];
    world.lock(holder, world.opened(holder), 0, 1);
    const handle = world.opened(waiter);
    for (let i = 0; i <= limits.waitingLocksPerFileMax; i++)
      world.lock(waiter, handle, 0, 1, { failImmediately: false });
  });
});

describe("rare cases of cluster version 14", () => {
  const acquire = (holder: string, more: v1.ILockClaimRecord = {}) => ({
    acquireLock: {
      claim: { id: guid(holder), name: "leader", value: holder, timeoutMs: 5_000, node: "n1", ...more },
      waits: true,
    },
  });

  it("a lock with a value is recalled, revoked, and passed on by its holder's watchdog", () => {
    const world = new World({ level: 14 });
    const processId = guid("process");
    world.ok(acquire("anna", { processId, principal: "user:anna", clientAddress: "192.0.2.7" }));
    const recall = { name: "leader", token: world.index, reason: "maintenance", requestedBy: "admin" };
    world.run({ recallLock: recall });
    for (const holder of ["anna again", "bert"])
      world.ok(acquire(holder, holder === "bert" ? {} : { processId }));
    for (const force of [false, false, true]) world.ok({ recallLock: { ...recall, force } });
    for (let copies = 0; copies < 2; copies++) world.ok({ endLockProcess: { processId } });
    world.run({ recallLock: recall });
    world.run(acquire("late", { processId }));
    for (const nowMs of [world.nowMs, world.machine.firstHolderForgottenMs()]) {
      world.nowMs = nowMs;
      world.ok({ forgetLockHolders: {} });
    }
    world.ok(acquire("late", { processId }));
  });

  it("a session without files leaves a node that waits for its fence", () => {
    const world = new World({ level: 14 });
    const [anna, ben] = [world.client("anna"), world.client("ben")];
    world.ok(acquire("anna", { sessionId: anna.sessionId }));
    world.opened(ben);
    const sessionIds = [anna.sessionId, ben.sessionId];
    for (const incarnation of [2, 1])
      world.run({ moveLockSessions: { node: "n1", incarnation, sessionIds } });
  });

  it("a node registers its lease, and servers share a certificate", () => {
    const world = new World({ level: 14 });
    world.register("n1", 2, { leaseMs: 3_000 });
    const ofGroup = (group: string) => ({ foreign: true, labels: { group }, certificate: group });
    for (const name of ["kv-a", "kv-b"]) world.register(name, 1, ofGroup("billing"));
    world.register("kv-a", 2, ofGroup("other"));
  });

  it("a drain moves nothing, and a transfer counts the handles that it closes", () => {
    const world = new World({ level: 14 });
    world.ok({ beginOperation: { operation: { id: "drain", kind: "drain" }, drainedNode: "n3" } });
    const client = world.client("anna");
    world.opened(client, { kind: v1.HandleKind.PLAIN });
    const items = [
      { sessionId: client.sessionId, from: "n1", to: "n2", epochBefore: world.session(client).epoch ?? 0 },
    ];
    world.ok({ beginOperation: { operation: { id: "transfer", kind: "transfer", items } } });
  });

  it("attributes are set by path, and a file that is delete pending is renamed by path", () => {
    const world = new World({ level: 14 });
    const [anna, ben] = [world.client("anna"), world.client("ben")];
    const handle = world.opened(anna, { access: ALL });
    const byPath = (sequence: number, effect: v1.IEffectRecord) => ({
      beginEffect: {
        fence: world.fence(ben),
        request: { slot: 0, sequence },
        effect: { share: "ca", path: "file", fileId: handle.fileId ?? "", ...effect },
      },
    });
    world.perform(world.ok(byPath(1, { kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES })));
    world.close(anna, world.opened(anna, { access: ALL, deleteOnClose: true }));
    world.refused(
      byPath(2, { kind: v1.EffectKind.EFFECT_RENAME, targetPath: "moved" }),
      v1.ErrorCode.DELETE_PENDING,
    );
  });

  it("a rejection is stored, stands against a second one, and replaces a success", () => {
    const world = new World({ level: 14 });
    const client = world.client("anna");
    const fence = { ...world.fence(client), callHash: 7 };
    const reject = (sequence: number, code: v1.ErrorCode, replaces = false) => ({
      rejectCall: { fence, request: { slot: 0, sequence }, error: { code, message: "rejected" }, replaces },
    });
    world.ok(reject(1, v1.ErrorCode.OBJECT_NAME_NOT_FOUND));
    world.run(reject(1, v1.ErrorCode.ACCESS_DENIED));
    world.opened(client, { request: { slot: 0, sequence: 2 } });
    world.ok(reject(2, v1.ErrorCode.DIRECTORY_NOT_EMPTY, true));
  });
});
