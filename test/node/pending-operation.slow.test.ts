import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { collectStatus } from "../../src/admin/status.js";
import { shareViews } from "../../src/console/shares.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { run } from "../integration/cluster.js";
import { until } from "../until.js";
import { OneNode } from "./shares/one-node.js";

describe("an operation that the storage keeps from ending", function () {
  this.timeout(180_000);
  const original = Object.getOwnPropertyDescriptor(PosixVfs.prototype, "makeDirectory") ?? assert.fail();
  let node: OneNode;
  let share: string;
  let fails = true;
  let release = () => {};

  before(() => {
    const released = new Promise<void>((resolve) => (release = resolve));
    PosixVfs.prototype.makeDirectory = async function (this: PosixVfs, path, ...rest) {
      if (path.endsWith("slow")) await released;
      if (fails && path.endsWith("it's blocked")) throw new HoldfastError(ErrorCode.STORAGE_FAILED, "EIO");
      return (original.value as PosixVfs["makeDirectory"]).call(this, path, ...rest);
    };
    node = new OneNode();
    share = node.mkdir("plans");
    // A loaded machine must not be a problem of its own.
    const options = { leaseMs: 30_000, loopDelayDegradedMs: 60_000 };
    return node.start([{ name: "plans", path: share }], { options });
  });
  after(() => {
    release();
    Object.defineProperty(PosixVfs.prototype, "makeDirectory", original);
    return node.stop();
  });

  const endpoint = () => `127.0.0.1:${node.ports.grpc}`;
  const cli = (...args: string[]) => run(args, { env: { HOLDFAST_ENDPOINTS: endpoint() } });
  const page = async (path: string) => (await fetch(`http://127.0.0.1:${node.ports.http}${path}`)).text();
  const untilProblems = (count: number) =>
    until(`${count} problems`, WITHIN_MS, async () => (await node.state()).errors?.length === count);

  it("is a problem if it fails, and only a warning if it is slow", async () => {
    const slow = (await node.session()).call({ makeDirectory: { share: "plans", path: "slow" } });
    const mkdir = await until("the command has sent its call", WITHIN_MS, async () => {
      const ended = await cli("files", "mkdir", "plans:/it's blocked", "--timeout", "2s");
      return ended.code === 7 ? ended : null;
    });
    assert.match(mkdir.stderr, /Next: holdfast files stat 'plans:\/it'\\''s blocked', before you retry/);

    await untilProblems(1);
    const degraded = await cli("status");
    assert.equal(degraded.code, 3, degraded.stderr);
    assert.match(
      degraded.stdout.replaceAll(/\s+/g, " "),
      /share plans: an operation on "it's blocked" stays pending and blocks that path: EIO/,
    );
    assert.match(await page("/metrics"), /^holdfast_problems(\{.*\})? 1$/m);
    assert.doesNotMatch(await page("/readyz?verbose"), /blocked/);
    const [view] = shareViews(await collectStatus({ endpoints: [endpoint()], timeoutMs: WITHIN_MS }));
    assert.match(view?.warnings[0]?.text ?? "", /^an operation on "it's blocked" stays pending.*EIO/);

    fails = false;
    await untilProblems(0);
    assert.ok(existsSync(join(share, "it's blocked")));
    await until("a warning", WITHIN_MS, async () => (await node.state()).warnings?.join().includes("slow"));
    const warned = await cli("status");
    assert.equal(warned.code, 0, warned.stdout);
    assert.match(warned.stderr, /warning: n1: share plans: an operation on "slow" stays pending/);

    release();
    await slow;
    await until("no warning", WITHIN_MS, async () => (await node.state()).warnings?.length === 0);
  });
});
