import assert from "node:assert/strict";
import { v1 } from "../../../src/wire/index.js";
import { asIndexed, type Client, READ, RH, RWH, SHARE_ALL, World } from "../harness.js";

describe("a read that bypasses the log", () => {
  type Change = (world: World, client: Client) => unknown;
  const cases: Record<string, [obstructed: boolean, change: Change, tolerates?: v1.IShareMode]> = {
    "a writer that shares": [false, (world, a) => world.opened(a)],
    "a writer that it does not tolerate": [true, (world, a) => world.opened(a), { read: true }],
    "a handle that does not share reading": [true, (world, a) => world.opened(a, { shareMode: {} })],
    "a handle whose client is away": [true, (world, a) => [world.opened(a), world.disconnect(a)]],
    "a pending overwrite": [
      true,
      (world, a) => world.run(world.openCommand(a, { disposition: v1.Disposition.OVERWRITE })),
    ],
    "a shared lock": [false, (world, a) => world.lock(a, world.opened(a), 9, 1, { exclusive: false })],
    "an exclusive lock": [true, (world, a) => world.lock(a, world.opened(a), 9, 1)],
    "read caching": [false, (world, a) => world.opened(a, { access: READ, leaseKey: "k", lease: RH })],
    "write caching": [true, (world, a) => world.opened(a, { leaseKey: "k", lease: RWH })],
  };
  for (const [name, [obstructed, change, tolerates = SHARE_ALL]] of Object.entries(cases))
    it(`is ${obstructed ? "" : "not "}obstructed by ${name}`, () => {
      const world = new World({ level: 7 });
      const fileId = world.file("file");
      change(world, world.client("a"));
      const ask = () => world.machine.obstructsReader("ca", fileId, tolerates);
      assert.deepEqual([ask(), asIndexed(ask)], [obstructed, obstructed]);
    });
});
