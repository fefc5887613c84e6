import assert from "node:assert/strict";
import fc from "fast-check";
import { ClusterAccounts } from "../../../src/auth/accounts.js";
import { RpcServer, STUB_BYTES_MAX } from "../../../src/protocols/smb/rpc/dcerpc.js";
import { callLsarpc, LOOKUPS_MAX } from "../../../src/protocols/smb/rpc/lsarpc.js";
import { countedString, POINTER, uint32s } from "../../../src/protocols/smb/rpc/ndr.js";
import { SmbError } from "../../../src/protocols/smb/wire/errors.js";
import { encodeSid } from "../../../src/wire/sid.js";
import { seedOr } from "../../soak.js";

const accounts = new ClusterAccounts({
  clusterId: "c",
  members: () => [{ name: "anna", principal: "user:anna" }],
});
const lsa = { accounts, identity: accounts.identityOf("user:anna") };
const server = () => new RpcServer({ pipe: "lsarpc", call: (opnum, stub) => callLsarpc(opnum, stub, lsa) });
const [FIRST, LAST] = [1, 2];

function request(opnum: number, stub: Buffer, flags = FIRST | LAST): Buffer {
  const header = Buffer.concat([
    Buffer.from([5, 0, 0, flags]),
    uint32s(0x10, 24 + stub.length, 1, 0, opnum << 16),
  ]);
  return Buffer.concat([header, stub]);
}

const HANDLE = Buffer.alloc(20);
const lookupSids = (count: number) =>
  Buffer.concat([
    HANDLE,
    uint32s(count, POINTER, count, ...Array<number>(count).fill(POINTER)),
    ...Array<Buffer>(count).fill(Buffer.concat([uint32s(1), encodeSid("S-1-1-0")])),
  ]);
const lookupNames = Buffer.concat([HANDLE, uint32s(1, 1), ...countedString("anna")]);

describe("lsarpc", () => {
  it("has limits on the SIDs of a lookup, and on the fragments of a call", async () => {
    const response = (await callLsarpc(15, lookupSids(LOOKUPS_MAX), lsa)) ?? assert.fail();
    assert.deepEqual(response.subarray(-8), uint32s(LOOKUPS_MAX, 0));
    await assert.rejects(callLsarpc(15, lookupSids(LOOKUPS_MAX + 1), lsa), SmbError);
    const rpc = server();
    for (let i = 0; i < STUB_BYTES_MAX / 4096; i++)
      assert.equal((await rpc.serve(request(44, Buffer.alloc(4096), i === 0 ? FIRST : 0))).length, 0);
    await assert.rejects(rpc.serve(request(44, Buffer.alloc(1), LAST)), SmbError);
  });

  it("responds to a corrupt request, or rejects it with a status", async () => {
    const valid = fc.constantFrom(
      ...[15, 57].map((opnum) => request(opnum, lookupSids(2))),
      ...[14, 58, 68].map((opnum) => request(opnum, lookupNames)),
      request(7, Buffer.concat([HANDLE, uint32s(5)])),
      request(45, uint32s(0, 0, POINTER, 0)),
    );
    const changes = fc.array(fc.tuple(fc.nat(), fc.oneof(fc.constantFrom(0, 1, 0xff), fc.nat(255))), {
      maxLength: 4,
    });
    const fuzz = fc.asyncProperty(valid, changes, async (message, bytes) => {
      const input = Buffer.from(message);
      for (const [at, byte] of bytes) input[at % input.length] = byte;
      await server()
        .serve(input)
        .catch((error: unknown) => assert.ok(error instanceof SmbError && bytes.length > 0, String(error)));
    });
    await fc.assert(fuzz, { seed: seedOr(5), numRuns: 3000 });
  });
});
