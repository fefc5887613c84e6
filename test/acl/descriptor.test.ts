import assert from "node:assert/strict";
import fc from "fast-check";
import { grantedBy } from "../../src/acl/access-check.js";
import {
  type Ace,
  AceFlag,
  Control,
  DESCRIPTOR_BYTES_MAX,
  type Descriptor,
  decodeDescriptor,
  encodeDescriptor,
  Part,
} from "../../src/acl/descriptor.js";
import { applyChange, INHERITABLE, inherit, reinherit } from "../../src/acl/inheritance.js";
import { decodeNtacl, encodeNtacl } from "../../src/acl/ntacl.js";
import { FileRights, formatRights, parseRights } from "../../src/acl/rights.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { WellKnownSid } from "../../src/wire/sid.js";
import { seedOr } from "../soak.js";
import { ANNA, anyDescriptor, BEN, STAFF } from "./arbitraries.js";

const allow = (sid: string, flags = 0, mask: number = access.all): Ace => ({ allow: true, flags, mask, sid });
const withAces = (...dacl: Ace[]): Descriptor => ({ control: 0, owner: ANNA, group: STAFF, dacl });

/** Audit entries, labels, attributes and policies, with any content. */
const anyEntry = fc
  .tuple(fc.constantFrom(0x2, 0x11, 0x12, 0x13), fc.uint8Array({ minLength: 16, maxLength: 16 }))
  .map(([type, rest]) => Buffer.from([type, 0, 20, 0, ...rest]));
const withAnySacl = fc
  .tuple(anyDescriptor, fc.option(fc.array(anyEntry, { maxLength: 3 }), { freq: 2 }))
  .map(([descriptor, entries]) =>
    entries ? { ...descriptor, sacl: { control: 0x800, entries } } : descriptor,
  );

describe("a security descriptor", () => {
  it("is read as it was written, alone and in Samba's attribute", () => {
    const roundTrip = fc.property(withAnySacl, (descriptor) => {
      assert.deepEqual(decodeDescriptor(encodeDescriptor(descriptor)), descriptor);
      assert.deepEqual(decodeNtacl(encodeNtacl(descriptor)), descriptor);
    });
    fc.assert(roundTrip, { seed: seedOr(1), numRuns: 300 });
  });

  it("that is corrupt is rejected with an error of ours, or read as one that can be written", () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
    const fuzz = fc.property(withAnySacl, changes, fc.option(fc.nat(300)), (descriptor, bytes, length) => {
      const value = encodeNtacl(descriptor);
      for (const [at, byte] of bytes) value[at % value.length] = byte;
      let read: Descriptor;
      try {
        read = decodeNtacl(value.subarray(0, length ?? undefined));
      } catch (error) {
        assert.ok(error instanceof HoldfastError, String(error));
        return;
      }
      assert.deepEqual(decodeDescriptor(encodeDescriptor(read)), read);
    });
    fc.assert(fuzz, { seed: seedOr(2), numRuns: 3000 });
  });

  it("has a size limit", () => {
    const fits = Math.floor((DESCRIPTOR_BYTES_MAX - encodeDescriptor(withAces()).length) / 36);
    const sized = (count: number) => withAces(...Array.from({ length: count }, () => allow(BEN)));
    const largest = encodeDescriptor(sized(fits));
    const padded = (length: number) => Buffer.concat([largest], length);
    assert.equal(decodeDescriptor(padded(DESCRIPTOR_BYTES_MAX)).dacl?.length, fits);
    assert.throws(() => decodeDescriptor(padded(DESCRIPTOR_BYTES_MAX + 1)), {
      code: ErrorCode.LIMIT_EXCEEDED,
    });
    assert.throws(() => encodeDescriptor(sized(fits + 1)), { code: ErrorCode.LIMIT_EXCEEDED });
  });

  it("with a conditional entry is rejected: ignoring it could grant what it denies", () => {
    const bytes = encodeDescriptor(withAces(allow(BEN)));
    bytes[bytes.length - 36] = 0x0a;
    assert.throws(() => decodeDescriptor(bytes), { code: ErrorCode.NOT_SUPPORTED });
  });

  it("has rights with names", () => {
    for (const text of ["full", "modify", "read", "write", "0x20"])
      assert.equal(formatRights(parseRights(text) ?? 0), text);
    for (const text of ["", "all", "0x0", "0x1000000", "32"]) assert.equal(parseRights(text), null);
  });
});

describe("inheritance", () => {
  const ben = { owner: BEN, group: STAFF };

  it("gives CREATOR OWNER's rights to the creator, at each level", () => {
    const root = withAces(allow(WellKnownSid.CREATOR_OWNER, INHERITABLE | AceFlag.INHERIT_ONLY));
    const directory = inherit(root, ben, true);
    assert.equal(grantedBy(directory, new Set([BEN])), access.all);
    assert.equal(grantedBy(directory, new Set([ANNA])), 0);
    assert.deepEqual(inherit(directory, { owner: ANNA, group: null }, false).dacl, [allow(ANNA)]);
  });

  it("stops after one level with NO_PROPAGATE_INHERIT; with nothing to inherit, a file is its owner's", () => {
    const directory = inherit(withAces(allow(STAFF, INHERITABLE | AceFlag.NO_PROPAGATE_INHERIT)), ben, true);
    assert.deepEqual(directory.dacl, [allow(STAFF)]);
    assert.deepEqual(inherit(directory, ben, false).dacl, [allow(BEN), allow(WellKnownSid.LOCAL_SYSTEM)]);
  });

  it("is applied again to all but explicit entries and protected DACLs", () => {
    const parent = withAces(allow(STAFF, INHERITABLE));
    const child = withAces(allow(BEN), allow(ANNA, AceFlag.INHERITED));
    assert.deepEqual(reinherit(parent, child, false).dacl, [allow(BEN), allow(STAFF, AceFlag.INHERITED)]);
    const guarded = { ...child, control: Control.PROTECTED };
    assert.deepEqual(reinherit(parent, guarded, false), guarded);
  });

  it("a change takes the named parts only, and maps generic rights", () => {
    const given = { ...withAces(allow(BEN, 0, access.genericRead)), owner: BEN };
    assert.deepEqual(applyChange(withAces(), given, Part.DACL), withAces(allow(BEN, 0, FileRights.read)));
    assert.deepEqual(applyChange(withAces(), given, Part.OWNER), { ...withAces(), owner: BEN });
  });
});
