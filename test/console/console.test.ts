import assert from "node:assert/strict";
import { withoutEchoes } from "../../src/console/audit-actions.js";
import { headlineOf, type Situation } from "../../src/console/headline.js";
import { HOUR_MS, lanes } from "../../src/console/lanes.js";
import { moveView } from "../../src/console/moves.js";
import { protocolOf } from "../../src/admin/records.js";
import { failoverRow } from "../../src/admin/failovers.js";
import { Names } from "../../src/console/names.js";
import { lockText, viewOf } from "../../src/console/open-files.js";
import type { NodeView } from "../../src/console/picture.js";
import { shareViews } from "../../src/console/shares.js";
import type { EventRow } from "../../src/admin/merge-events.js";
import type { Decoded } from "../../src/wire/decoded.js";
import { v1 } from "../../src/wire/index.js";
import { condition, shareCondition } from "../../src/wire/conditions.js";

const SID = "S-1-5-21-1-2-3-1104";

const up = (name: string, more: Partial<NodeView> = {}): NodeView => ({
  name,
  state: "up",
  leads: name === "n1",
  holdsVirtualIp: false,
  sessions: 2,
  files: 600,
  syncMs: 1,
  behind: 0,
  upMs: 1,
  problem: "",
  console: "",
  ...more,
});
const down = (name: string) => up(name, { state: "down", sessions: null, files: null, problem: "refused" });

describe("the console's sentence", () => {
  const calm: Situation = {
    nodes: [up("n1"), up("n2"), up("n3")],
    quorum: true,
    waits: 0,
    moves: [],
    underWay: null,
  };

  it("says that all is well, and what may fail", () => {
    const { headline, lead } = headlineOf(calm);
    assert.equal(headline, "All three nodes are up.");
    assert.equal(
      lead,
      "6 sessions with 1,800 open files. No client is blocked. The cluster tolerates 1 node failure.",
    );
  });

  it("says who is down, and what that means", () => {
    const { headline, lead } = headlineOf({ ...calm, nodes: [up("n1"), up("n2"), down("n3")] });
    assert.equal(headline, "n3 is down.");
    assert.equal(lead, "If one more node fails, quorum is lost until n3 returns.");
  });

  it("says that a takeover is under way", () => {
    const inFlight = { from: "n3", to: ["n1", "n2"], sessions: 38, failed: true };
    const { headline, lead } = headlineOf({
      ...calm,
      nodes: [up("n1"), up("n2"), down("n3")],
      underWay: inFlight,
    });
    assert.equal(headline, "n3 stopped responding.");
    assert.equal(lead, "n1 and n2 take over 38 sessions.");
    assert.equal(headlineOf({ ...calm, underWay: inFlight }).headline, "All three nodes are up.");
  });

  it("says when clients are not served although all nodes are up", () => {
    const said = (code: string) => headlineOf({ ...calm, conditions: [{ code, text: "" }] }).headline;
    assert.equal(said("NO_NODE_ACCEPTS_SESSIONS"), "No node accepts sessions.");
    assert.equal(said("KEYS_WITHOUT_SERVER"), "Resume keys have no server.");
  });

  it("tells of no drain once the node is uncordoned, although dead clients are still awaited", () => {
    const underWay = { from: "n1", to: ["n2"], sessions: 3, failed: false };
    const drained = [up("n1", { state: "drained" }), up("n2"), up("n3")];
    assert.equal(headlineOf({ ...calm, nodes: drained, underWay }).headline, "n1 is being drained.");
    assert.equal(headlineOf({ ...calm, underWay }).headline, "All three nodes are up.");
  });

  it("names no files where a quorum of coordinators alone is lost", () => {
    const lost = { ...calm, nodes: [up("n1"), down("n2"), down("n3")], quorum: false };
    assert.match(headlineOf(lost).lead, /locks, keys and files cannot/);
    assert.match(headlineOf({ ...lost, hasFiles: false }).lead, /locks and keys cannot/);
  });

  it("takes no transfer for a drain", () => {
    const underWay = { from: "n2", to: ["n1"], sessions: 1, failed: false, isTransfer: true };
    assert.equal(headlineOf({ ...calm, underWay }).headline, "n2 transfers sessions.");
  });

  it("says that nothing can be changed without a majority", () => {
    const { headline, lead } = headlineOf({
      ...calm,
      nodes: [down("n1"), up("n2"), down("n3")],
      quorum: false,
    });
    assert.equal(headline, "Only n2 is up.");
    assert.equal(lead, "No quorum: locks, keys and files cannot be taken or changed until n1 or n3 returns.");
  });
});

describe("the console's moves", () => {
  it("tell a node that was stopped from one that failed", () => {
    const move = (more: v1.IFailoverRecord) =>
      moveView(new v1.FailoverRecord({ from: "n3", to: ["n1"], sessions: 2, kind: "failover", ...more }));
    assert.equal(move({ cause: "orderly stop" }).what, "n3 was stopped");
    const { what, where, pauseMs } = move({ cause: "lease lapsed", detectUs: 700_000 });
    assert.deepEqual([what, where, pauseMs], ["n3 failed", "Its 2 sessions moved to n1.", 700]);
  });

  it("tell of sessions that were lost, and say of a file server nothing about sessions", () => {
    const record = { from: "n3", to: ["n1"], kind: "failover" };
    const lost = moveView(new v1.FailoverRecord({ ...record, sessions: 1, sessionsLost: 1 }));
    assert.equal(lost.where, "Its 1 session moved to n1. 1 session expired, with all handles and locks.");
    assert.equal(moveView(new v1.FailoverRecord(record), { isOfServer: true }).where, "No resume key moved.");
  });

  it("tell of no takeover when the last server of a group has died", () => {
    const record = new v1.FailoverRecord({
      from: "kv-a",
      kind: "failover",
      detectUs: 2_800_000,
      reassignUs: 900,
    });
    const { where, pause, phases } = moveView(record, { isOfServer: true, orphans: 9 });
    assert.deepEqual([where, pause, phases], ["No server has taken over its 9 resume keys.", "-", []]);
  });

  it("tell that a transfer runs, or why it has failed", () => {
    const said = (more: v1.IFailoverRecord, state: string, error = "") => {
      const record = new v1.FailoverRecord({ from: "a", to: ["b"], kind: "transfer", ...more });
      const { what, where, pause } = moveView(record, { unfinished: { state, error } });
      return `${what}. ${where} ${pause}`;
    };
    assert.equal(
      said({ key: "k" }, "running"),
      "The transfer of resume key k from a is running. Nothing has moved yet. -",
    );
    assert.equal(
      said({ key: "k" }, "failed", "b is not up"),
      "The transfer of resume key k from a failed. b is not up. Nothing moved. -",
    );
    assert.match(
      said({ kind: "drain", sessions: 2 }, "cancelled"),
      /^The drain of a was cancelled\. Its 2 sessions moved to b\./,
    );
  });

  it("have the pause of holdfast failovers, with the election", () => {
    const phases = {
      detectUs: 700_000,
      electUs: 6_800_000,
      fenceUs: 100_000,
      reassignUs: 400_000,
      reclaimUs: 1_000_000,
      betweenUs: 500_000,
    };
    const record = new v1.FailoverRecord({ kind: "failover", ...phases });
    const view = moveView(record);
    assert.deepEqual([view.pauseMs, view.pause], [failoverRow(record).pauseMs, "9.5 s"]);
    assert.deepEqual(
      view.phases.map(({ time }) => time),
      ["700 ms", "6.8 s", "100 ms", "1.9 s"],
    );
  });
});

describe("the console's open files", () => {
  it("show a lock's first and last byte, with all 64 bits", () => {
    const text = (offset: bigint, length: bigint, exclusive: boolean) =>
      lockText({ offset, length, exclusive });
    assert.equal(text(10n, 90n, true), "10–99 exclusive");
    assert.equal(text(7n, 0n, false), "7 (no bytes) shared");
    assert.equal(text(2n ** 63n, 2n ** 63n, false), "9223372036854775808–18446744073709551615 shared");
  });

  it("show a client's address once, also where its name was cut", () => {
    const clientAddress = "2001:db8::1";
    const shown = (clientName: string) => {
      const session = new v1.SessionRecord({
        principal: "user:anna",
        id: 2 ** 48,
        posix: true,
        clientName,
        clientAddress,
        connected: true,
      });
      const { from, address } = viewOf(
        new v1.HandleRecord() as Decoded<v1.IHandleRecord>,
        session as Decoded<v1.ISessionRecord>,
        undefined,
        0,
      ).view;
      return [from, address];
    };
    assert.deepEqual(shown("desk (2001:db8::1)"), ["desk (2001:db8::1)", clientAddress]);
    assert.deepEqual(shown("desk (2001:"), ["desk (2001:, 2001:db8::1", clientAddress]);
  });

  it("are searched in one Unicode form, whichever the path has", () => {
    for (const path of ["CAF\u00c9", "cafe\u0301"]) {
      const handle = new v1.HandleRecord({ share: "demo", path }) as Decoded<v1.IHandleRecord>;
      assert.match(viewOf(handle, undefined, undefined, 0).words, /^demo:\/caf\u00e9 /);
    }
  });

  it("name a domain user as the SMB login did", () => {
    const shown = (principal: string, clientName: string) => {
      const { who, sid, from } = viewOf(
        new v1.HandleRecord() as Decoded<v1.IHandleRecord>,
        new v1.SessionRecord({ principal, clientName, connected: true }) as Decoded<v1.ISessionRecord>,
        undefined,
        0,
      ).view;
      return [who, sid, from];
    };
    assert.deepEqual(shown(`sid:${SID}`, "OFFICE\\anna at 10.0.0.7"), ["OFFICE\\anna", SID, "10.0.0.7"]);
    assert.deepEqual(shown(`sid:${SID}`, "webdav 10.0.0.7"), [SID, SID, "10.0.0.7"]);
    assert.deepEqual(shown("billing", "OFFICE\\anna at home"), ["billing", "", "OFFICE\\anna at home"]);
  });

  it("tell the protocol from the session", () => {
    const proposed = 2 ** 48;
    const sessions = [
      { id: proposed, clientName: "DESK (10.0.0.7)" },
      { id: 8, derivedFrom: proposed },
      { id: 9, clientName: "webdav 10.0.0.7" },
      { id: 10, clientName: "billing" },
      { id: proposed, singleCalls: true },
    ];
    assert.deepEqual(sessions.map(protocolOf), ["SMB", "SMB", "WebDAV", "gRPC", "gRPC"]);
  });
});

describe("the console's names", () => {
  it("are looked up once; a SID stands for itself while its lookup fails or hangs", async function () {
    this.timeout(30_000);
    const [failing, hanging] = [`${SID}1`, `${SID}2`];
    const asked: string[] = [];
    const lookUpAccounts = async ([sid = ""]: readonly string[]) => {
      asked.push(sid);
      if (sid === failing) throw new Error("winbind does not respond");
      return sid === hanging ? new Promise<never>(() => {}) : [{ domain: "OFFICE", name: "anna" }];
    };
    const names = new Names(async () => ({ lookUpAccounts }));
    await names.of([SID]);
    const accounts = [`sid:${SID}`, `group:${failing}`, hanging, "user:ben"];
    const nameOf = await names.of(accounts);
    assert.deepEqual(
      accounts.map((each) => nameOf(each).name),
      ["OFFICE\\anna", failing, hanging, "ben"],
    );
    assert.deepEqual(asked, [SID, failing, hanging]);
  });
});

describe("the console's shares", () => {
  it("list each host's mount, and the addresses of a node that serves the share", () => {
    const row = (node: string, health: string | null, error: string | null = null) => ({
      node,
      error,
      conditions: [
        ...(node === "n1" ? [shareCondition("OPERATION_STUCK", "plans", "of one")] : []),
        shareCondition("OPERATION_STUCK", "plans 2", "of another share"),
        shareCondition("STORAGE_STALLED", "plans", "its mount tells this"),
        condition("SNAPSHOTS_UNUSABLE", "share plans has no previous versions here", "share/plans"),
        condition("ACCOUNT_DOUBTFUL", "share plans: is an operator's name here", `node/${node}`),
      ],
      shares: health === null ? [] : [{ name: "plans", path: "/srv/plans", health, problem: "", nfs: true }],
      smbAddress: `${node}:445`,
      nfsAddress: `${node}:2049`,
      webdavUrl: "",
      address: `${node}:7401`,
      certificateDaysLeft: null,
    });
    const rows = [
      row("n1", "failed"),
      row("n2", "healthy"),
      row("n3", null, "timed out"),
      row("voter", null),
    ];
    const [share, ...others] = shareViews(rows);
    assert.deepEqual(others, []);
    assert.equal(share?.smbAddress, "n2:445");
    assert.equal(share.nfsAddress, "n2:2049");
    assert.deepEqual(
      share.mounts.map(({ node, health }) => `${node} ${health}`),
      ["n1 failed", "n2 healthy", "n3 unknown"],
    );
    assert.deepEqual(share.warnings, [
      { text: "of one", nodes: ["n1"] },
      { text: "it has no previous versions here", nodes: [] },
    ]);
  });
});

describe("the console's lanes", () => {
  const nowMs = 2 * HOUR_MS;
  const at = (minutesAgo: number, kind: string, node: string): EventRow => ({
    revision: 1,
    ordinal: 0,
    clusterTimeMs: 0,
    time: new Date(nowMs - minutesAgo * 60_000).toISOString(),
    kind,
    node,
    session: "",
    handle: "",
    text: "",
    seenBy: [],
    error: null,
  });
  const shape = (events: readonly EventRow[], upMs = 2 * HOUR_MS) =>
    lanes(
      [
        { name: "n1", up: true, leads: false, upMs },
        { name: "n2", up: true, leads: true, upMs },
      ],
      events,
      nowMs,
    ).map(({ parts }) =>
      parts.map(({ state, fromMs, toMs }) => `${state} ${(toMs - fromMs) / 60_000}`).join(", "),
    );

  it("show what the nodes are where nothing has happened", () => {
    assert.deepEqual(shape([]), ["up 60", "leads 60"]);
  });

  it("show who led, who was away, and nothing of the time before a node was there", () => {
    const events = [
      at(50, "node-up", "n1"),
      at(40, "leader-elected", "n1"),
      at(30, "node-down", "n1"),
      at(29, "leader-elected", "n2"),
      at(20, "node-up", "n1"),
    ];
    assert.deepEqual(shape(events), ["up 10, leads 10, away 10, up 20", "up 21, leads 29"]);
  });

  it("begin no earlier than the cluster, where a node's first event is missing or has no time", () => {
    const events = [
      { ...at(13, "node-up", "n2"), time: null },
      at(13, "node-up", "n1"),
      at(5, "node-down", "n2"),
    ];
    assert.deepEqual(shape(events), ["up 13", "leads 8, away 5"]);
    assert.deepEqual(shape([], 3 * 60_000), ["up 3", "leads 3"]);
  });

  it("keep a dead leader's past, and end with a majority that has died without a word", () => {
    const events = [
      ...["n1", "n2", "n3"].map((node) => at(50, "node-up", node)),
      { ...at(50, "leader-changed", "n2,n3"), text: "n1 leads in term 1" },
      at(30, "node-down", "n1"),
      { ...at(30, "leader-changed", "n2,n3"), text: "n2 leads in term 2" },
      { ...at(10, "leader-lost", "n2"), seenBy: ["n2"] },
    ];
    const nodes = ["n1", "n2", "n3"].map((name) => ({ name, up: name === "n2", leads: false, upMs: null }));
    assert.deepEqual(
      lanes(nodes, events, nowMs).map(({ parts }) =>
        parts.map(({ state, fromMs, toMs }) => `${state} ${(toMs - fromMs) / 60_000}`).join(", "),
      ),
      ["leads 20, away 30", "up 20, leads 20, up 10", "up 40, away 10"],
    );
  });

  it("reach over the hour", () => {
    assert.deepEqual(shape([at(90, "leader-elected", "n2"), at(80, "node-down", "n1")]), [
      "away 60",
      "leads 60",
    ]);
  });
});

describe("the console's audit lines", () => {
  it("leave out a file node's line for the console's own call, and no other", () => {
    const line = { user: "user:demo", address: "::1", share: "demo", path: "/a", result: "ok" } as const;
    const lines = [
      { ...line, atMs: 99_000, protocol: "grpc", action: "create" },
      { ...line, atMs: 5, protocol: "console", action: "write" },
      { ...line, atMs: 4, protocol: "grpc", action: "create" },
      { ...line, atMs: 3, protocol: "grpc", action: "delete" },
      { ...line, atMs: 2, protocol: "grpc", action: "write", user: "anonymous" },
      { ...line, atMs: 1, protocol: "smb", action: "write" },
    ];
    assert.deepEqual(
      withoutEchoes(lines).map(({ atMs }) => atMs),
      [99_000, 5, 3, 2, 1],
    );
  });
});
