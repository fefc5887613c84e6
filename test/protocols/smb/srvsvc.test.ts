import assert from "node:assert/strict";
import { structures, uint32s } from "../../../src/protocols/smb/rpc/ndr.js";
import { PIPES_MAX } from "../../../src/protocols/smb/rpc/pipe.js";
import { callSrvsvc } from "../../../src/protocols/smb/rpc/srvsvc.js";
import { SmbError } from "../../../src/protocols/smb/wire/errors.js";
import { STATUS_INSUFFICIENT_RESOURCES } from "../../../src/protocols/smb/wire/status.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { seedOr } from "../../soak.js";
import { broken } from "./broken.js";
import { closeRequest, must } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const SERVER_NAME = structures([["\\\\files"]]);
const shareEnum = (level: number) => Buffer.concat([SERVER_NAME, uint32s(level, level, 4, 0, 0, 4_096, 0)]);

describe("SMB: the server service", () => {
  it("lists shares at level 0 by name alone, and rejects a level that it does not have", () => {
    const names = callSrvsvc(15, shareEnum(0), [{ name: "Plans" }]) ?? assert.fail();
    assert.deepEqual([names.readUInt32LE(0), names.readUInt32LE(12)], [0, 2]);
    assert.equal(names.toString("utf16le", 44, 54), "Plans");
    assert.deepEqual(callSrvsvc(15, shareEnum(503), []), uint32s(503, 503, 0, 0, 0, 0x7c));
    assert.deepEqual(callSrvsvc(15, shareEnum(7), []), uint32s(7, 7, 0, 0, 0x7c));
  });

  it("responds to damaged parameters, or rejects them", () => {
    const random = new Prng([seedOr(3), 1, 4, 1]);
    const getInfo = Buffer.concat([SERVER_NAME, structures([["Plans"]]).subarray(4), uint32s(1)]);
    let rejected = 0;
    for (let round = 0; round < 3_000; round++) {
      const opnum = [15, 16, 21][round % 3] ?? 0;
      try {
        assert.ok(
          callSrvsvc(opnum, broken(opnum === 16 ? getInfo : shareEnum(101), random), [{ name: "Plans" }]),
        );
      } catch (thrown) {
        assert.ok(thrown instanceof SmbError, String(thrown));
        rejected += 1;
      }
    }
    assert.ok(rejected > 0);
  });

  it("limits the open pipes of a connection, over all its sessions", async () => {
    const anna = await client(await new SmbWorld().server());
    await anna.connectTree("IPC$");
    for (let open = 1; open < PIPES_MAX; open++) assert.equal((await anna.create("srvsvc")).status, 0);
    await anna.logon("ben");
    await anna.connectTree("IPC$");
    const last = await anna.create("srvsvc");
    assert.equal((await anna.create("srvsvc")).status, STATUS_INSUFFICIENT_RESOURCES);
    await must(anna, closeRequest(last.file));
    assert.equal((await anna.create("srvsvc")).status, 0);
  });
});
