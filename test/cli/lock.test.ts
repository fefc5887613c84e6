import assert from "node:assert/strict";
import { HoldfastError, ErrorCode, type SessionEvents } from "../../src/client/index.js";
import { GuardedCommand } from "../../src/cli/lock/guarded.js";
import { watchTenure } from "../../src/cli/lock/tenure.js";
import { until } from "../until.js";

describe("a command under a lock", () => {
  const ending = (...command: string[]) => new GuardedCommand(command, { HOLDFAST_TOKEN: "7" }).ended;

  it("ends with its own exit code, or as a shell tells of its signal", async () => {
    assert.deepEqual(await ending("sh", "-c", "exit $HOLDFAST_TOKEN"), { code: 7 });
    assert.deepEqual(await ending("sh", "-c", "kill -KILL $$"), { code: 137 });
    const none = await ending("/nowhere/to/be/found");
    assert.equal("notStarted" in none && (none.notStarted as NodeJS.ErrnoException).code, "ENOENT");
  });

  it("takes along what it has started", async () => {
    const command = new GuardedCommand(["sh", "-c", "sleep 100 & wait"], {});
    command.kill("SIGTERM");
    assert.deepEqual(await command.ended, { code: 143 });
  });
});

describe("the tenure of a lock", () => {
  /** A session and a handle that say what a test says. */
  function held(lifeMs: number) {
    const listeners = new Map<string, (event: never) => void>();
    const session = {
      on(name: keyof SessionEvents, listener: (event: never) => void) {
        listeners.set(name, listener);
        return () => listeners.delete(name);
      },
    };
    const lost = new AbortController();
    const told: string[] = [];
    const stop = watchTenure(session, { lost: lost.signal }, lifeMs, {
      end: (why) => void told.push(why),
      kill: () => void told.push("kill"),
    });
    return {
      told,
      lost,
      stop,
      emit: (name: string, event: object = {}) => listeners.get(name)?.(event as never),
    };
  }

  it("ends when the cluster says so", async () => {
    const { told, lost } = held(60_000);
    lost.abort();
    assert.deepEqual(told, ["the cluster has revoked the lock"]);
    await until("what does not end is killed", 10_000, () => told.at(-1) === "kill");
  });

  it("ends by this side's clock where nobody answers, and goes on where somebody is back in time", async () => {
    const away = held(1_200);
    const back = held(1_200);
    away.emit("disconnected");
    back.emit("disconnected");
    back.emit("reconnected");
    await until("it is ended, then killed", 10_000, () => away.told.length === 2);
    assert.match(away.told[0] ?? "", /no node has responded/);
    assert.deepEqual(back.told, []);
    back.emit("lost", { error: new HoldfastError(ErrorCode.UNKNOWN_SESSION, "the session is gone") });
    assert.deepEqual(back.told, ["the session is gone"]);
    back.stop();
  });
});
