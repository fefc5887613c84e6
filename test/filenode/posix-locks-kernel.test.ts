import assert from "node:assert/strict";
import { closeSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import koffi from "koffi";
import { Prng } from "../../src/testing/sim/prng.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { repeats, seedOr } from "../soak.js";
import { lockOf, PosixClient, testOf } from "./posix-client.js";
import { World } from "./world.js";

const [F_OFD_GETLK, F_OFD_SETLK] = [36, 37];
const [F_RDLCK, F_WRLCK, F_UNLCK] = [0, 1, 2];
const BYTES = 16;

interface Flock {
  readonly type: number;
  readonly offset: number;
  readonly length: number;
}

/** fcntl(2) with the `struct flock` of 64-bit Linux. Null: it was refused. */
function kernelLocks(): (fd: number, command: number, lock: Flock) => Flock | null {
  const fcntl = koffi.load("libc.so.6").func("int fcntl(int, int, void *)");
  return (fd, command, { type, offset, length }) => {
    const flock = Buffer.alloc(32);
    flock.writeInt16LE(type, 0);
    flock.writeBigInt64LE(BigInt(offset), 8);
    flock.writeBigInt64LE(BigInt(length), 16);
    if (fcntl(fd, command, flock) !== 0) return null;
    const at = (position: number) => Number(flock.readBigInt64LE(position));
    return { type: flock.readInt16LE(0), offset: at(8), length: at(16) };
  };
}

interface Owner {
  readonly name: string;
  readonly client: PosixClient;
  open: v1.IOpenReply;
  fd: number;
}

const seed = seedOr(1);

describe(`POSIX locks against the local kernel (SEED=${seed})`, () => {
  it("random sequences get the same answers, while clients change nodes", async function () {
    if (process.platform !== "linux") this.skip();
    this.timeout(120_000);
    const fcntl = kernelLocks();
    const prng = new Prng([seed, 1, 2, 3]);
    const directory = mkdtempSync(join(tmpdir(), "holdfast-locks-"));
    const world = new World();
    world.init();
    const nodes = [await world.start("n1"), await world.start("n2")];
    const clients = await Promise.all([1, 2].map((n) => new PosixClient(n).open(prng.pick(nodes))));
    const opened = async (client: PosixClient, name: string) => ({
      open: await client.openFile("f", { openOwner: Buffer.from(name) }),
      fd: openSync(join(directory, "f"), "a+"),
    });
    const owners: Owner[] = [];
    for (const client of clients)
      for (const name of ["p", "q"]) owners.push({ name, client, ...(await opened(client, name)) });
    const seen = { granted: 0, refused: 0, conflicts: 0 };
    try {
      for (let step = 0; step < repeats(2_000, 100_000); step++) {
        const owner = prng.pick(owners);
        const { client, name, open, fd } = owner;
        const type = prng.pick([F_RDLCK, F_RDLCK, F_WRLCK, F_UNLCK, F_UNLCK]);
        const lock = { type, offset: prng.below(BYTES), length: prng.below(7) };
        const mode = { exclusive: type === F_WRLCK, unlock: type === F_UNLCK };
        const text = `step ${step}: ${JSON.stringify(lock)}`;
        if (prng.chance(0.02)) await client.moveTo(prng.pick(nodes));
        if (prng.chance(0.02)) {
          await client.must({ close: { handle: open.handle ?? null } });
          closeSync(fd);
          Object.assign(owner, await opened(client, name));
        } else if (type === F_UNLCK || prng.chance(0.6)) {
          const { error } = await client.ask(lockOf(open, name, lock.offset, lock.length, mode));
          const isGranted = fcntl(fd, F_OFD_SETLK, lock) !== null;
          assert.equal(error?.code, isGranted ? undefined : ErrorCode.LOCK_NOT_GRANTED, text);
          seen[isGranted ? "granted" : "refused"]++;
        } else {
          const { conflict } =
            (await client.must(testOf(open, name, lock.offset, lock.length, mode))).testLock ?? {};
          const theirs = fcntl(fd, F_OFD_GETLK, lock);
          assert.equal(!conflict, theirs?.type === F_UNLCK, text);
          if (!conflict || !theirs) continue;
          // Of several locks in the way each may name another. The kernel's is held here too, with the same bounds.
          const { type: held, offset, length } = theirs;
          const isSame = (one: v1.ILockRecord) =>
            one.offset === offset &&
            (one.whole || typeof one.length === "bigint" ? 0 : one.length) === length &&
            one.exclusive === (held === F_WRLCK);
          assert.ok(
            [...world.coordinator.state.handles()].some(({ locks }) => locks.some(isSame)),
            text,
          );
          seen.conflicts++;
        }
      }
    } finally {
      for (const { fd } of owners) closeSync(fd);
      rmSync(directory, { recursive: true });
    }
    assert.ok(
      Object.values(seen).every((count) => count > 50),
      JSON.stringify(seen),
    );
  });
});
