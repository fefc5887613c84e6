import assert from "node:assert/strict";
import { AES_CMAC } from "../../../src/protocols/smb/crypto/signing.js";
import { STATUS_NOT_SUPPORTED, STATUS_REQUEST_NOT_ACCEPTED } from "../../../src/protocols/smb/wire/status.js";
import { PASSWORD, SmbClient } from "./client.js";
import { ioctlRequest, must, NO_FILE, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const MULTI_CHANNEL = 8;
const queryInterfaces = ioctlRequest(0x001401fc, NO_FILE);

describe("SMB: what is announced works", () => {
  it("a client that has connected by name is told the address that it has reached", async () => {
    const server = await new SmbWorld().server();
    const ipv4 = "0200" + "0000" + "c0000207";
    const ipv6 = (address: string) => `1700000000000000${address}`;
    for (const [here, expected] of [
      ["192.0.2.7", ipv4],
      ["::ffff:192.0.2.7", ipv4],
      ["::1", ipv6("00000000000000000000000000000001")],
      ["2001:db8::", ipv6("20010db8000000000000000000000000")],
      ["2001:db8:1:22:333:4444:5:6", ipv6("20010db8000100220333444400050006")],
      ["fe80::a:b%eth0", ipv6("fe8000000000000000000000000a000b")],
      ["64:ff9b::192.0.2.7", ipv6("0064ff9b0000000000000000c0000207")],
    ] as const) {
      const { body } = await must(await new SmbClient(server, undefined, here).ready(), queryInterfaces);
      assert.equal(body.length - 48, 152);
      assert.equal(body.toString("hex", 48 + 24), expected.padEnd(256, "0"), here);
    }
  });

  it("multichannel can be turned off: it is not announced, no address is told, and no session is bound", async () => {
    const on = await new SmbWorld().server();
    const off = { ...on, multichannel: false };
    assert.equal((await new SmbClient(on).negotiate()).body.readUInt32LE(24) & MULTI_CHANNEL, MULTI_CHANNEL);
    const anna = await client(off);
    const second = new SmbClient(off, anna.guid);
    assert.equal((await second.negotiate()).body.readUInt32LE(24) & MULTI_CHANNEL, 0);
    assert.equal((await send(anna, queryInterfaces)).status, STATUS_NOT_SUPPORTED);
    assert.equal(await second.logon("anna", PASSWORD, 0n, anna), STATUS_REQUEST_NOT_ACCEPTED);
  });

  it("a client that offers only unknown signing algorithms gets AES-CMAC", async () => {
    const { body } = await new SmbClient(await new SmbWorld().server()).negotiate(77);
    assert.equal(body.readUInt16LE(body.length - 2), AES_CMAC);
  });
});
