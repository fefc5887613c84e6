/** What a client is told of a call agrees with the log and the share, whichever copy of it meets whichever fault (semantics.md B8). */
import assert from "node:assert/strict";
import type { ShareRight } from "../../src/filenode/api.js";
import { NEWEST_LEVEL } from "../../src/state/versions.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";
import { PosixClient } from "./posix-client.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const share = "demo";
const mkdir = { makeDirectory: { share, path: "d" } };
const remove = { remove: { share, path: "job" } };

const touch = async (node: TestNode, path: string) => (await node.vfs.create(path)).close();
const exists = async (node: TestNode, path: string) => (await node.vfs.stat(path)) !== null;

for (const version of [NEWEST_LEVEL, OLDEST_LEVEL])
  describe(`one outcome for each call, at cluster version ${version}`, () => {
    let world: World;
    let [n1, n2] = [] as TestNode[] as [TestNode, TestNode];
    let alice: TestClient;
    let request: v1.IRequestId;
    let right: ShareRight;
    /** Runs in front of the next stat at n1. */
    let onStat: (() => Promise<void> | undefined) | null;
    /** Runs after each command of n1, and may replace its result. */
    let onCommit: (command: v1.ICommand) => Promise<v1.ICommandResult | void> | v1.ICommandResult | void;

    beforeEach(async () => {
      [onStat, onCommit, right] = [null, () => {}, "write"];
      world = new World();
      world.init(version);
      const member = world.coordinator.client();
      n1 = await world.start("n1", {
        rights: () => right,
        faults: (operation, path, phase) => {
          if (operation !== "stat" || phase !== "before" || !["d", "job"].includes(path)) return undefined;
          const hook = onStat;
          onStat = null;
          return hook?.();
        },
        coordinator: {
          ...member,
          execute: async (command, ...rest) => {
            const result = await member.execute(command, ...rest);
            return (await onCommit(command)) ?? result;
          },
        },
      });
      n2 = await world.start("n2");
      alice = await TestClient.make(1).open(n1);
      request = alice.requestId();
    });

    function failNextStat(): void {
      onStat = () => {
        throw new HoldfastError(ErrorCode.STORAGE_FAILED, "EIO");
      };
    }

    /** Sends a call that stays in its stat. The returned function lets it go on, and resolves with its response. */
    async function sendSlowly(body: v1.IFileRequest): Promise<() => Promise<v1.IFileResponse>> {
      let release = () => {};
      onStat = () => new Promise((resolve) => (release = resolve));
      const response = alice.ask(body, { request });
      await quiet();
      return () => {
        release();
        return response;
      };
    }

    async function failOver(): Promise<void> {
      world.kill(n1);
      await quiet();
      assert.equal((await alice.resume(n2)).error?.message, undefined);
    }

    function countCommits(): () => number {
      let commits = 0;
      onCommit = () => void commits++;
      return () => commits;
    }

    it("a replay that meets a failed stat gets the success of its first attempt", async () => {
      await alice.must(mkdir, { request });
      failNextStat();
      await alice.must(mkdir, { request, replay: true });
      assert.equal(onStat, null);
    });

    it("so does a replay whose user has lost the share", async () => {
      await alice.must(mkdir, { request });
      right = "read";
      await alice.must(mkdir, { request, replay: true });
      await alice.refused(ErrorCode.ACCESS_DENIED, mkdir, { request: alice.requestId(), replay: true });
    });

    it("so does the replay of an append whose handle has gone with its node", async () => {
      const { handle = null } = await alice.openFile("log", { kind: v1.HandleKind.PLAIN });
      const append = { write: { handle, data: Buffer.from("line"), append: true } };
      request = alice.requestId();
      await alice.must(append, { request });
      await failOver();
      assert.equal((await alice.must(append, { request, replay: true })).write?.written, 4);
      await alice.refused(ErrorCode.FILE_CLOSED, append, { request: alice.requestId(), replay: true });
    });

    it("a slow first copy does nothing once its replay has met a failed stat", async () => {
      await touch(n1, "job");
      const goOn = await sendSlowly(remove);
      failNextStat();
      await alice.refused(ErrorCode.STORAGE_FAILED, remove, { request, replay: true });
      assert.equal((await goOn()).error?.code, ErrorCode.STORAGE_FAILED);
      assert.ok(await exists(n1, "job"));
    });

    it("a rejection outlasts a failover", async () => {
      await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, remove, { request });
      await touch(n2, "job");
      await failOver();
      await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, remove, {
        request,
      });
      assert.ok(await exists(n2, "job"));
    });

    it("another call under a used id is a mismatch, whichever of them its handler rejects", async () => {
      const put = (text: string) => ({
        put: { share, path: "new", content: Buffer.from(text), size: 3, onlyNew: true },
      });
      for (const [first, second] of [
        [put("one"), put("two")],
        [mkdir, put("one")],
        [remove, { makeDirectory: { share, path: "e" } }],
        [remove, { remove: { share, path: "other" } }],
      ] as const) {
        request = alice.requestId();
        const { error } = await alice.ask(first, { request });
        await alice.refused(ErrorCode.REQUEST_MISMATCH, second, { request });
        assert.equal((await alice.ask(first, { request })).error?.code, error?.code);
      }
      assert.ok(!(await exists(n1, "e")));
    });

    it("a delete fails for good if a file has appeared in its directory", async () => {
      await n2.vfs.makeDirectory("d");
      const { handle = null } = await alice.openFile("d", {
        wantDirectory: true,
        disposition: v1.Disposition.OPEN,
      });
      onCommit = async ({ setDisposition }) => void (setDisposition?.delete && (await touch(n2, "d/x")));
      request = alice.requestId();
      await alice.refused(
        ErrorCode.DIRECTORY_NOT_EMPTY,
        { setInfo: { handle, deleteOnClose: true } },
        { request },
      );
      assert.equal((await alice.must({ stat: { handle } })).stat?.info?.deletePending, false);
      const { resolve } = await alice.must({ resolve: { request } });
      assert.equal(resolve?.response?.error?.code, ErrorCode.DIRECTORY_NOT_EMPTY);
    });

    it("a POSIX session's link is no copy of its link between other names", async () => {
      await touch(n1, "job");
      const posix = await new PosixClient(9).open(n1);
      request = posix.requestId();
      await posix.must({ link: { share, path: "job", targetPath: "same job" } }, { request });
      const other = { link: { share, path: "missing", targetPath: "missing too" } };
      await posix.refused(ErrorCode.REQUEST_MISMATCH, other, { request });
    });

    it("a late copy of an abandoned call hears that its id is used", async () => {
      await alice.must({ resolve: { request, abandon: true } });
      await alice.refused(ErrorCode.REQUEST_MISMATCH, mkdir, { request, replay: true });
    });

    it("a former owner does not reject a remove that the next owner has done", async () => {
      await touch(n1, "job");
      const goOn = await sendSlowly(remove);
      await failOver();
      await alice.must(remove, { request, replay: true });
      assert.equal((await goOn()).error?.code, ErrorCode.LEASE_LOST);
    });

    it("nor does it say that a file is missing", async () => {
      onStat = () => void (n1.lease.held = false);
      await alice.refused(ErrorCode.LEASE_LOST, { stat: { share, path: "job" } });
    });

    it("a node that has lost its lease does not acknowledge the end of a session", async () => {
      onCommit = () => void (n1.lease.held = false);
      await alice.refused(ErrorCode.LEASE_LOST, { closeSession: {} });
    });

    for (const hasId of [true, false])
      it(`an intent ${hasId ? "with" : "without"} a request id that is committed late is ended, although no client asks`, async () => {
        const bob = await TestClient.make(2).open(n2);
        onCommit = ({ beginEffect }) =>
          beginEffect ? { error: { code: ErrorCode.OUTCOME_UNKNOWN } } : undefined;
        await alice.refused(ErrorCode.OUTCOME_UNKNOWN, mkdir, hasId ? { request } : {});
        let hasEnded = false;
        void bob.ask(mkdir, { request: bob.requestId() }).then(() => (hasEnded = true));
        for (let round = 0; round < 3; round++) {
          world.time.advance(500);
          await quiet();
        }
        assert.ok(hasEnded);
        assert.ok(await exists(n2, "d"));
      });

    it("a rejection costs one commit, also one by the state", async () => {
      await alice.openFile("job", { shareMode: {} });
      const commits = countCommits();
      await alice.refused(ErrorCode.SHARING_VIOLATION, remove, { request: alice.requestId() });
      assert.equal(commits(), 1);
      await alice.refused(
        ErrorCode.OBJECT_NAME_NOT_FOUND,
        { remove: { share, path: "d" } },
        { request: alice.requestId() },
      );
      assert.equal(commits(), 2);
    });

    it("a rejection of a front end's first attempt costs none", async () => {
      const channel = n1.node.connect({ principal: "", address: "", isFrontEnd: true }, () => {});
      await channel.call({
        attach: { open: { clientGuid: new Uint8Array(16).fill(7), protocolVersion: 1 } },
      });
      const commits = countCommits();
      const { error } = await channel.call({ ...remove, context: { request } });
      assert.deepEqual([error?.code, commits()], [ErrorCode.OBJECT_NAME_NOT_FOUND, 0]);
    });

    it("an error that quotes a long request is stored all the same", async () => {
      const long = { remove: { share: "\u{1F600}".repeat(20_000), path: "job" } };
      for (const replay of [false, true])
        await alice.refused(ErrorCode.UNKNOWN_SHARE, long, { request, replay });
    });
  });
