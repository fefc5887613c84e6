import assert from "node:assert/strict";
import { connect, connectKeys, ErrorCode, NOT_DONE, ResumeKeys } from "../../src/client/index.js";
import { resolveOptions } from "../../src/client/connection/options.js";
import { limits } from "../../src/wire/limits.js";
import { FakeNetwork } from "./fake-network.js";
import { opened, text } from "./started.js";
import { World } from "./world.js";

const LONE = "a\ud800";
const STATE = text("state");
const BUFFER = new ArrayBuffer(4) as never;
const STEPS = { fingerprint: null, intent: () => null, effect: () => assert.fail("the effect runs") };
const invalid = (message: RegExp) => ({ code: ErrorCode.INVALID_ARGUMENT, message });

type Cases = readonly (readonly [() => Promise<unknown>, RegExp])[];

/** No time passes in the world meanwhile, so a call that waits for anything fails the test. */
async function rejectAtOnce(cases: Cases): Promise<void> {
  for (const [call, message] of cases) {
    const turn = new Promise((resolve) => setImmediate(resolve));
    await assert.rejects(Promise.race([call(), turn]), invalid(message), String(message));
  }
}

describe("client: arguments that cannot be sent", () => {
  it("are rejected at once by each method on resume keys", async () => {
    const world = new World();
    const server = { server: "a", resolve: () => NOT_DONE };
    const settings = resolveOptions({ nodes: ["n1:1"] });
    const keys = new ResumeKeys(new FakeNetwork(world), world.runtime, settings, server);
    for (const key of [LONE, undefined, 17] as string[]) {
      const message = /^key is ("a\\ud800"|undefined|17): a string/;
      await rejectAtOnce([
        [() => keys.once(key, STEPS), message],
        [() => keys.claim(key, STATE), message],
        [() => keys.store(key, 1, STATE), message],
        [() => keys.release(key, 1), message],
        [() => keys.get(key), message],
      ]);
    }
    await rejectAtOnce([
      [() => keys.once("k", "1" as never, STEPS), /^request is "1": /],
      [() => keys.once("k", STEPS, { ttlMs: "1000" as never }), /^ttlMs is "1000": /],
      [() => keys.once("k", { intent: () => null } as never), /^effect is undefined: a function/],
      [() => keys.once("k", null as never), /^intent is undefined: a function/],
      [() => keys.once("k", STEPS, { fingerprint: LONE }), /^fingerprint is .*lone surrogate/],
      [() => keys.once("k", STEPS, { deadlineMs: Number.NaN }), /^deadlineMs is NaN: /],
      [() => keys.claim("k", { a: 1 } as never), /^state is {"a":1}: a Uint8Array/],
      [() => keys.store("k", 1.5, STATE), /^epoch is 1.5: an integer/],
      [() => keys.store("k", 1, STATE, { expectVersion: -1 }), /^expectVersion is -1: /],
      [() => keys.store("k", 1, new Uint8Array(limits.messageBytesMax)), /do not fit into one request/],
      [() => keys.release("k", "1" as never), /^epoch is "1": /],
      [() => keys.list({ prefix: LONE })[Symbol.asyncIterator]().next(), /^prefix is /],
      [() => keys.leave({ deadlineMs: "1" as never }), /^deadlineMs is "1": /],
    ]);
    keys.close();
  });

  it("are rejected among the options of a connection", () => {
    const wrong = {
      server: [undefined, "", LONE],
      group: [LONE, 5],
      address: [8080],
      incarnation: [1.5, "1"],
      resolve: ["resolve"],
      clientName: [LONE, 5],
      identity: [LONE],
      leaseMs: ["5000"],
      deadlineMs: [5n],
    };
    for (const [name, values] of Object.entries(wrong))
      for (const value of values)
        assert.throws(
          () => connectKeys({ nodes: ["127.0.0.1:1"], server: "a", [name]: value }),
          invalid(new RegExp(`^${name} is `)),
        );
  });

  it("are rejected at once by a session, whose other calls go on", async () => {
    const { world, session, handle } = await opened();
    const accounts = Array.from({ length: limits.messageFieldsMax }, () => "a");
    await rejectAtOnce([
      [() => session.stat(`demo:/${LONE}`), /^path is .*lone surrogate/],
      [() => session.lock(LONE), /^name is .*lone surrogate/],
      [() => session.lock("job", 5_000 as never), /^options is 5000: an object/],
      [
        () => session.lock("job", { timeout: 2_000 } as never),
        /^there is no option timeout: write timeoutMs/,
      ],
      [() => session.open(`${LONE}:/a`), /^share is /],
      [() => session.open("demo:/a", { fence: 0.5 }), /is 0.5: an integer/],
      [() => session.open("demo:/a", { blob: "text" as never }), /^blob is "text": a Uint8Array/],
      [() => session.open("demo:/a", { blob: BUFFER }), /^blob is of the type ArrayBuffer: a Uint8Array/],
      [() => handle.append(BUFFER), /^data is of the type ArrayBuffer: /],
      [() => handle.write(0, "text" as never), /^data is "text": /],
      [() => handle.setSecurityDescriptor(BUFFER, 4), /^descriptor is /],
      [() => session.rename("demo:/a", `demo:/${LONE}`), /^targetPath is /],
      [() => session.lookUpAccounts([LONE]), /^accounts is /],
      [() => session.lookUpAccounts(accounts), /do not fit into one request/],
      [() => session.stat("demo:/a", { deadlineMs: Number.NaN }), /^deadlineMs is NaN: /],
      [() => session.tryLock(undefined as never), /^name is undefined: /],
    ]);
    await world.settle(handle.write(0, STATE));
    assert.equal(session.state, "ready");
    session.abandon();
  });
});

describe("client: a misspelled option", () => {
  const nodes = ["127.0.0.1:1"];
  const meant = (name: string) => new RegExp(`^there is no option \\w+: write ${name}$`);

  it("is rejected by connect and connectKeys, with the right name", async () => {
    for (const [name, options] of Object.entries({
      sessionTimeoutMs: { sessionTimeout: 5_000 },
      tls: { TLS: {} },
      caFile: { tls: { cafile: "ca.crt" } },
    }) as [string, object][]) {
      await rejectAtOnce([[() => connect({ nodes, ...options }), meant(name)]]);
      assert.throws(() => connectKeys({ nodes, server: "a", ...options }), invalid(meant(name)));
    }
    for (const [given, name] of [
      ["lease", "leaseMs"],
      ["leaseMS", "leaseMs"],
      ["watchDog", "watchdog"],
      ["onLeaselost", "onLeaseLost"],
    ] as const)
      assert.throws(() => connectKeys({ nodes, server: "a", [given]: 1 }), invalid(meant(name)));
  });

  it("is rejected like a flag that is a text", async () => {
    const { session } = await opened();
    const wanted = (name: string) => new RegExp(`${name} is "true": true or false`);
    assert.throws(() => connectKeys({ nodes, server: "a", watchdog: "true" as never }), wanted("watchdog"));
    for (const name of ["watchdog", "shared"])
      await assert.rejects(session.lock("a", { [name]: "true" }), wanted(name));
    await assert.rejects(
      session.open("demo:/a", { deleteOnClose: "true" as never }),
      wanted("deleteOnClose"),
    );
  });

  it("is rejected by each kind of call", async () => {
    const { session, handle } = await opened();
    const keys = connectKeys({ nodes, server: "a" });
    const deadline = { deadline: 1_000 } as never;
    await rejectAtOnce([
      [() => session.open("demo:/a", { timeout: 1_000 } as never), meant("timeoutMs")],
      [() => session.open("demo:/a", { sharemode: {} } as never), meant("shareMode")],
      [() => session.stat("demo:/a", deadline), meant("deadlineMs")],
      [() => session.readFile("demo:/a", deadline).next(), meant("deadlineMs")],
      [() => session.writeFile("demo:/a", STATE, deadline), meant("deadlineMs")],
      [() => session.observe("job", deadline)[Symbol.asyncIterator]().next(), meant("deadlineMs")],
      [() => handle.write(0, STATE, deadline), meant("deadlineMs")],
      [() => keys.get("a", deadline), meant("deadlineMs")],
      [() => keys.store("a", 1, STATE, deadline), meant("deadlineMs")],
    ]);
    keys.close();
    session.abandon();
  });
});
