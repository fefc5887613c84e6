import assert from "node:assert/strict";
import { AES_CMAC } from "../../../src/protocols/smb/crypto/signing.js";
import { structures, uint32s } from "../../../src/protocols/smb/rpc/ndr.js";
import { callSrvsvc } from "../../../src/protocols/smb/rpc/srvsvc.js";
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

  it("a client is told the node's other interfaces, unless it may have come through a virtual IP", async () => {
    const interfaces = [
      { index: 2, bitsPerSecond: 25_000_000_000n, hasRss: true, addresses: ["192.0.2.7", "192.0.2.10"] },
      { index: 3, bitsPerSecond: 100_000_000n, hasRss: false, addresses: ["2001:db8::1", "198.51.100.7"] },
      { index: 4, bitsPerSecond: null, hasRss: false, addresses: ["203.0.113.7"] },
      {
        index: 5,
        bitsPerSecond: 100_000_000n,
        hasRss: false,
        addresses: ["2001:db8:1::10", "2001:db8:1::1"],
      },
    ];
    const server = { ...(await new SmbWorld().server()), interfaces: () => Promise.resolve(interfaces) };
    const told = async (here: string) => {
      const { body } = await must(await new SmbClient(server, undefined, here).ready(), queryInterfaces);
      const entries: string[] = [];
      for (let at = 48, next = -1; next !== 0; at += next) {
        next = body.readUInt32LE(at);
        const [index, rss] = [body.readUInt32LE(at + 4), body.readUInt32LE(at + 8)];
        const ipv4 = body.subarray(at + 28, at + 32).join(".");
        entries.push(`${index} ${rss} ${body.readBigUInt64LE(at + 16) / 1_000_000n} ${ipv4}`);
      }
      return entries;
    };
    assert.deepEqual(await told("192.0.2.10"), ["2 1 25000 192.0.2.10"]);
    assert.deepEqual(await told("::ffff:192.0.2.7"), ["2 1 25000 192.0.2.7", "3 0 100 198.51.100.7"]);
    assert.deepEqual(await told("2001:db8::1"), ["3 0 100 0.0.0.0"]);
    assert.deepEqual(await told("2001:db8:1::10"), ["5 0 100 0.0.0.0"]);
    assert.deepEqual(await told("127.0.0.1"), ["1 0 1000 127.0.0.1"]);
  });

  it("Offline Files are off unless the share has them, in the tree connect and the server service", async () => {
    const server = await new SmbWorld().server();
    const getInfo = Buffer.concat([uint32s(0), structures([["demo"]]).subarray(4), uint32s(1005)]);
    for (const [offlineFiles, flags] of [
      [undefined, 0x30],
      ["none", 0x30],
      ["manual", 0],
      ["documents", 0x10],
      ["programs", 0x20],
    ] as const) {
      const anna = await client({ ...server, offlineFilesOf: () => offlineFiles });
      assert.equal((await anna.connectTree()).body.readUInt32LE(4), flags);
      assert.equal(callSrvsvc(16, getInfo, [{ name: "demo", offlineFiles }])?.readUInt32LE(8), flags);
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
