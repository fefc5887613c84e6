import assert from "node:assert/strict";
import { Admission, type ClientCommand } from "../../src/replica/admission.js";
import { limits } from "../../src/wire/limits.js";

function admission() {
  const inFlight: ClientCommand[] = [];
  const gate = new Admission<ClientCommand>((one) => inFlight.push(one));
  const add = (client: unknown, bytes: number, count = 1) => {
    const command = new Uint8Array(bytes);
    return Array.from({ length: count }, () =>
      gate.add({ command, loadBytes: bytes, sender: { client, isGone: false } }),
    ).every(Boolean);
  };
  const commit = () => {
    const one = inFlight.shift() as ClientCommand;
    gate.leave(one);
    return one.sender.client;
  };
  return { inFlight, add, commit };
}

describe("the admission to the log", () => {
  for (const [bytes, window] of [
    [10, limits.logWindowCommands],
    [limits.logWindowBytes / 2, 2],
    [limits.commandBytesMax, 1],
  ] as const)
    it(`lets ${window} commands of ${bytes} bytes in, and a light client's beside them`, () => {
      const { inFlight, add } = admission();
      add("flood", bytes, window + 5);
      assert.equal(inFlight.length, window);
      add("light", 100);
      assert.equal(inFlight.at(-1)?.sender.client, "light");
    });

  it("gives a client that comes later every other turn", () => {
    const { add, commit } = admission();
    for (const client of ["a", "b"]) add(client, 63 * 1024, 100);
    assert.equal(Array.from({ length: 9 }, commit).join(""), "aaaababab");
  });

  it("bounds light clients too", () => {
    const { inFlight, add } = admission();
    for (let client = 0; client < 5_000; client++) add(client, 10);
    assert.equal(inFlight.length, 12 * limits.logWindowCommands);
  });

  it("takes only a client's first command when the node's queue is full", () => {
    const { add } = admission();
    const bytes = 1024 * 1024 - limits.callOverheadBytes;
    for (const client of "abcd") assert.ok(add(client, bytes, 8));
    assert.deepEqual([add("e", bytes), add("e", 1), add("light", 10)], [true, false, true]);
  });
});
