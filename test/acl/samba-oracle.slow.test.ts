// Samba's own access check and NTACL codec, through Debian's python3-samba, as a second opinion.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fc from "fast-check";
import { grantedBy } from "../../src/acl/access-check.js";
import { encodeDescriptor } from "../../src/acl/descriptor.js";
import { decodeNtacl, encodeNtacl } from "../../src/acl/ntacl.js";
import { seedOr } from "../soak.js";
import { anyDescriptor, anyMask, HOLDERS } from "./arbitraries.js";

const PRELUDE = `
import json, sys, samba.security
from samba.dcerpc import security, xattr
from samba.ndr import ndr_pack, ndr_unpack
`;

const CHECK = `
def answer(descriptor, sids, mask):
    token = security.token()
    token.sids = [security.dom_sid(sid) for sid in sids]
    token.num_sids = len(sids)
    try:
        samba.security.access_check(ndr_unpack(security.descriptor, bytes.fromhex(descriptor)), token, mask)
        return True
    except samba.NTSTATUSError:
        return False
`;

const REWRITE = `
def answer(attribute, description):
    sd = ndr_unpack(xattr.NTACL, bytes.fromhex(attribute)).info
    hashed = [xattr.security_descriptor_hash_v2(), xattr.security_descriptor_hash_v3(), xattr.security_descriptor_hash_v4()]
    hashed[2].description = description
    for each in hashed:
        each.sd = sd
    written = []
    for version, info in enumerate([sd] + hashed, 1):
        ntacl = xattr.NTACL()
        ntacl.version = version
        ntacl.info = info
        written.append(ndr_pack(ntacl).hex())
    return written
`;

function askSamba<T>(script: string, questions: readonly unknown[][]): T[] {
  const program = `${PRELUDE}${script}\njson.dump([answer(*each) for each in json.load(sys.stdin)], sys.stdout)`;
  const input = JSON.stringify(questions);
  return JSON.parse(execFileSync("/usr/bin/python3", ["-c", program], { input, encoding: "utf8" })) as T[];
}

describe("Samba", () => {
  it("gives the same verdict on random descriptors", () => {
    const holder = fc.subarray(HOLDERS, { minLength: 1 });
    const cases = fc.sample(fc.tuple(anyDescriptor, holder, anyMask), { seed: seedOr(3), numRuns: 10_000 });
    const verdicts = askSamba<boolean>(
      CHECK,
      cases.map(([descriptor, sids, mask]) => [encodeDescriptor(descriptor).toString("hex"), sids, mask]),
    );
    cases.forEach(([descriptor, sids, mask], i) => {
      const allowed = (mask & ~grantedBy(descriptor, new Set(sids))) === 0;
      assert.equal(allowed, verdicts[i], JSON.stringify(cases[i]));
    });
    for (const verdict of [true, false]) assert.ok(verdicts.filter((each) => each === verdict).length > 1000);
  });

  it("reads our attribute, and we read its versions 1 to 4", () => {
    const descriptors = fc.sample(anyDescriptor, { seed: seedOr(4), numRuns: 100 });
    const written = askSamba<string[]>(
      REWRITE,
      descriptors.map((each, i) => [encodeNtacl(each).toString("hex"), "posix_acl".slice(0, i % 10)]),
    );
    descriptors.forEach((descriptor, i) => {
      const read = written[i]?.map((hex) => decodeNtacl(Buffer.from(hex, "hex")));
      assert.deepEqual(read, [descriptor, descriptor, descriptor, descriptor]);
    });
  });
});
