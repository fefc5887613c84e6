import assert from "node:assert/strict";
import { fill, ScaledState } from "../../bench/scale/state.js";
import { planTransfer } from "../../src/coordinator/transfer-plan.js";
import { subjectOf } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import {
  listHandles,
  listLocks,
  listNodes,
  listSessions,
  type Pause,
  SLICE,
} from "../../src/admin-server/lists.js";
import { NEWEST_LEVEL, type StateView } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { guid, World } from "../state/harness.js";

const VIEW = new View(subjectOf({}), () => []);

/** HANDLES=1000000 runs it at full size. */
const HANDLES = Number(process.env["HANDLES"] ?? 100_000);
const SESSIONS = 20;
/** Of a slice: each id, and the record behind it. Beside them a look may go through all sessions a few times. */
const TOUCHED_MAX = 2 * SLICE + 5 * SESSIONS;

/** Counts what is asked of a state, and each record that it gives, from one pause to the next. */
class Touches {
  most = 0;
  #since = 0;
  readonly view: StateView;

  constructor(state: StateView) {
    this.view = new Proxy(state, {
      get: (target, name) => {
        const read: unknown = Reflect.get(target, name);
        if (typeof read !== "function") return read;
        return (...asked: unknown[]) => {
          const found = this.#one<unknown>(read.apply(target, asked));
          return isMany(found) ? this.#each(found) : found;
        };
      },
    });
  }

  readonly pause: Pause = () => {
    this.#since = 0;
    return Promise.resolve();
  };

  #one<T>(record: T): T {
    this.most = Math.max(this.most, ++this.#since);
    return record;
  }

  *#each<T>(records: Iterable<T>): Iterable<T> {
    for (const record of records) yield this.#one(record);
  }
}

function isMany(found: unknown): found is Iterable<unknown> {
  return typeof found === "object" && found !== null && Symbol.iterator in found;
}

describe("a look at a cluster with many open files", function () {
  this.timeout(300_000);
  let state: StateView;

  before(() => {
    state = fill({ sessions: SESSIONS, handlesPerSession: HANDLES / SESSIONS }, () => {}).machine;
  });

  const looks: Readonly<Record<string, (state: StateView, pause: Pause) => unknown>> = {
    nodes: (all) => listNodes(all, {}, VIEW),
    sessions: (all) => listSessions(all, {}, VIEW),
    "a page of handles": (all, pause) => listHandles(all, {}, VIEW, pause),
    "a handle that is not there": (all, pause) => listHandles(all, { id: "ff" }, VIEW, pause),
    "the locks of all": (all, pause) => listLocks(all, {}, VIEW, pause),
    "the plan of a drain": (all) => planTransfer(all, { node: "n1", drain: true }, 1),
    "the plan of a share's move": (all) => planTransfer(all, { share: "demo", to: "n2" }, 1),
  };

  for (const [name, look] of Object.entries(looks))
    it(`holds the node for a few records only: ${name}`, async () => {
      const touches = new Touches(state);
      await look(touches.view, touches.pause);
      assert.ok(touches.most > 0 && touches.most <= TOUCHED_MAX, `${touches.most} without a pause`);
    });

  it("holds the node for a few records only: thousands of sessions without a file", async () => {
    const sessions = 3 * SLICE;
    const touches = new Touches(fill({ sessions, handlesPerSession: 0 }, () => {}).machine);
    await listHandles(touches.view, {}, VIEW, touches.pause);
    // They are put in order in one go; what each has open is looked for in slices.
    assert.ok(touches.most <= sessions + SLICE, `${touches.most} without a pause`);
  });

  it("counts what a node has, and lists each handle once, in pages", async () => {
    const [first] = listNodes(state, { id: "n1" }, VIEW).extras ?? [];
    assert.deepEqual(first, { name: "n1", sessions: SESSIONS, handles: HANDLES, keys: 0 });
    const seen = new Set<string>();
    let pageToken = "";
    const inSession = HANDLES / SESSIONS;
    for (let pages = 0; pages < 12; pages++) {
      const request: v1.IListRecordsRequest = { pageToken, limit: 999 };
      const page = await listHandles(state, request, VIEW, () => Promise.resolve());
      for (const { id } of page.handles ?? []) seen.add(Buffer.from(id ?? []).toString("hex"));
      pageToken = page.nextPageToken ?? "";
      assert.equal(seen.size, 999 * (pages + 1));
      assert.equal(Number(pageToken.split(".")[0]), Math.ceil(seen.size / inSession));
    }
  });
});

describe("a page of handles with leases", () => {
  /** So many that the last slice is nearly full when the page is made. */
  const OPEN = 3 * SLICE - 3;

  /** The last one has the lowest id: nothing that comes can be passed over for its id. */
  function leased(): StateView {
    const state = new ScaledState();
    state.found([{ name: "n1", raftId: 1, grpc: "127.0.0.1:1" }]);
    const session = state.openSession(0);
    for (let i = OPEN; i > 0; i--) {
      const result = state.apply({
        openHandle: {
          fence: { sessionId: session.id!, epoch: session.epoch!, node: "n1", nodeIncarnation: 1 },
          createGuid: named(1, i),
          handleId: named(2, i),
          kind: v1.HandleKind.PERSISTENT,
          timeoutMs: 60_000,
          share: "demo",
          path: `file-${Math.ceil(i / 2)}`,
          desiredAccess: 1,
          maximalAccess: 0x1f01ff,
          shareMode: { read: true, write: true, delete: true },
          disposition: v1.Disposition.OPEN,
          observed: { exists: true, fileId: `1:${Math.ceil(i / 2)}:1`, size: 1, revision: state.index },
          lease: { key: named(3, Math.ceil(i / 2)), state: 3, version: 2 },
        },
      });
      assert.equal(result.error ?? null, null);
    }
    return state.machine;
  }

  function named(kind: number, i: number): Uint8Array {
    const id = Buffer.alloc(16, kind);
    id.writeUInt32BE(i);
    return id;
  }

  it("names each lease once, and looks for them in a turn of its own", async () => {
    const touches = new Touches(leased());
    const page = await listHandles(touches.view, {}, VIEW, touches.pause);
    assert.deepEqual(page.handles?.[0]?.id, new Uint8Array(named(2, 1)));
    assert.equal(page.handles?.length, 1_000);
    assert.equal(page.leases?.length, 500);
    assert.ok(touches.most <= 2 * SLICE + 5, `${touches.most} without a pause`);
  });
});

describe("a listing of named locks", () => {
  it("has each once, in pages behind the handles, with a session for each", async () => {
    const world = new World({ level: NEWEST_LEVEL });
    world.opened(world.client("anna"), { guid: "file" });
    for (const name of ["a", "b", "c"])
      world.ok({ acquireLock: { claim: { id: guid(name), name, timeoutMs: 5_000, node: "n2" } } });
    const seen: string[] = [];
    for (let pageToken: string | null = ""; pageToken !== null; ) {
      const page: v1.IListHandlesReply = await listHandles(
        world.machine,
        { pageToken, limit: 1 },
        VIEW,
        async () => {},
      );
      for (const { share } of page.handles ?? []) seen.push(`${share} at ${page.sessions?.[0]?.owner}`);
      pageToken = page.nextPageToken || null;
    }
    assert.deepEqual(seen, ["ca at n1", ".cluster at n2", ".cluster at n2", ".cluster at n2"]);
  });
});
