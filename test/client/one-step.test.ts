/** What a program is told of a call is what the share shows, beside other clients and through a crash. */
import assert from "node:assert/strict";
import { ErrorCode, type HoldfastError, type Session } from "../../src/client/index.js";
import { Attribute } from "../../src/wire/attributes.js";
import type { TortureWorld } from "../torture/world.js";
import { inWorld, told } from "./in-world.js";

/** The next response of this kind is lost, and the session's node dies. */
function crashBeforeResponse(world: TortureWorld, session: Session, kind: "write" | "lock" | "open"): void {
  const gate = world.gateOf(session);
  gate.drops = (response) => {
    if (!response[kind]) return false;
    gate.drops = () => false;
    world.sim.after(100_000, () => world.node(session.owner)?.crash(false));
    return true;
  };
}

describe("a call by path of the library", () => {
  it("lets one of two workers claim a job by a rename", () =>
    inWorld(async (world) => {
      const workers = [await world.library("one"), await world.library("two")] as const;
      await workers[0].writeFile("ca:/job", "work");
      const results = await Promise.all(
        workers.map((worker, i) => told(worker.rename("ca:/job", `ca:/job.of-${i}`))),
      );
      assert.deepEqual(results.toSorted(), ["OBJECT_NAME_NOT_FOUND", "success"]);
      assert.equal(world.content(`job.of-${results.indexOf("success")}`), "work");
    }));

  it("renames a file that the program's former run has left open", () =>
    inWorld(async (world) => {
      const former = await world.library("job", 1, "worker");
      await former.open("ca:/draft", { disposition: "create", shareMode: {} });
      former.abandon();
      await world.pass(100);
      const session = await world.library("job", 1, "worker");
      await session.rename("ca:/draft", "ca:/final", { deadlineMs: 1_000 });
      assert.equal(world.content("final"), "");
    }));

  it("sets attributes in one step, without a handle that would delay a removal", () =>
    inWorld(async (world) => {
      const session = await world.library("one");
      await session.writeFile("ca:/f", "");
      const requests: string[] = [];
      world.gateOf(session).drops = (response) => requests.push(response.open ? "open" : "other") < 0;
      await session.setAttributes("ca:/f", { readOnly: true, modifiedMs: -5_000 });
      assert.deepEqual(requests, ["other"]);
      const { attributes, beforeEpochMs } = await session.stat("ca:/f");
      assert.deepEqual(
        [(attributes ?? 0) & Attribute.READ_ONLY, beforeEpochMs],
        [Attribute.READ_ONLY, 5_000],
      );
      await session.setAttributes("ca:/f", { readOnly: false });
      await session.remove("ca:/f");
      assert.equal(await told(session.setAttributes("ca:/f", { readOnly: true })), "OBJECT_NAME_NOT_FOUND");
    }));
});

describe("a call that its program has given up", () => {
  for (const crashes of [false, true])
    it(`leaves no handle if it was an open${crashes ? ", also through a failover" : ""}`, () =>
      inWorld(async (world) => {
        const session = await world.library("one");
        await session.writeFile("ca:/f", "");
        if (crashes) crashBeforeResponse(world, session, "open");
        const opened = session.open("ca:/f", { shareMode: {}, deadlineMs: crashes ? 50 : 1 });
        const { code, extras } = await opened.then(
          () => assert.fail("it is open"),
          (error: HoldfastError) => error,
        );
        assert.equal(code, ErrorCode.OUTCOME_UNKNOWN);
        assert.equal((await session.resolve(extras.requestId ?? "")).kind, "done");
        await session.open("ca:/f", { waitForShare: true, deadlineMs: 1_000 });
      }));
});

describe("a call through a non-durable handle whose node dies before the response", () => {
  const options = { disposition: "open-if", kind: "plain" } as const;

  it("gets the offset of an append that was done", () =>
    inWorld(async (world) => {
      const session = await world.library("writer");
      const handle = await session.open("ca:/log", options);
      await handle.append(Buffer.from("first;"));
      crashBeforeResponse(world, session, "write");
      assert.equal(await handle.append(Buffer.from("second")), 6);
      assert.equal(handle.isOpen, false);
      assert.equal(world.content("log"), "first;second");
    }));

  it("gets that offset also if it was told to send the append again", () =>
    inWorld(async (world) => {
      const session = await world.library("writer");
      const handle = await session.open("ca:/log", options);
      const gate = world.gateOf(session);
      gate.drops = (response) => {
        if (!response.write) return false;
        // What a second copy of the request gets from a node that stops.
        Object.assign(response, { write: null, error: { code: ErrorCode.FROZEN, retryAfterMs: 200 } });
        gate.drops = () => false;
        world.sim.after(100_000, () => world.node(session.owner)?.crash(false));
        return false;
      };
      assert.equal(await handle.append(Buffer.from("line")), 0);
      assert.deepEqual([handle.isOpen, world.content("log")], [false, "line"]);
    }));

  it("gets FILE_CLOSED for an append that never arrived", () =>
    inWorld(async (world) => {
      const session = await world.library("writer");
      const handle = await session.open("ca:/log", options);
      world.node(session.owner)?.crash(false);
      assert.equal(await told(handle.append(Buffer.from("line"))), "FILE_CLOSED");
      assert.equal(world.content("log"), "");
    }));

  it("gets FILE_CLOSED for a lock, which has gone with the handle", () =>
    inWorld(async (world) => {
      const session = await world.library("locker");
      const handle = await session.open("ca:/log", options);
      crashBeforeResponse(world, session, "lock");
      assert.equal(await told(handle.lock({ offset: 0, length: 1 })), "FILE_CLOSED");
    }));

  it("gets OUTCOME_UNKNOWN for a write at an offset, of which the log knows nothing", () =>
    inWorld(async (world) => {
      const session = await world.library("writer");
      const handle = await session.open("ca:/log", options);
      crashBeforeResponse(world, session, "write");
      assert.equal(await told(handle.write(0, Buffer.from("line"))), "OUTCOME_UNKNOWN");
      assert.equal(world.content("log"), "line");
    }));
});
