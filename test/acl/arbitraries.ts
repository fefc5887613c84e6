import fc from "fast-check";
import { type Ace, Control, type Descriptor } from "../../src/acl/descriptor.js";
import { NAMED_RIGHTS } from "../../src/acl/rights.js";
import { access } from "../../src/wire/access.js";
import { WellKnownSid } from "../../src/wire/sid.js";

export const ANNA = "S-1-5-21-1-2-3-1001";
export const BEN = "S-1-5-21-1-2-3-1002";
export const STAFF = "S-1-5-21-1-2-3-2001";

/** Few SIDs, so that entries meet. */
export const HOLDERS = [ANNA, BEN, STAFF, WellKnownSid.EVERYONE];

export const anyMask = fc.oneof(
  fc.constantFrom(...NAMED_RIGHTS.values()),
  fc.nat(access.all).map((bits) => bits & access.all),
  fc.nat(20).map((bit) => (1 << bit) & access.all),
);

const anyAce: fc.Arbitrary<Ace> = fc
  .tuple(
    fc.boolean(),
    fc.oneof(fc.constant(0), fc.nat(0x1f)),
    anyMask,
    fc.constantFrom(...HOLDERS, WellKnownSid.OWNER_RIGHTS, WellKnownSid.CREATOR_OWNER),
  )
  .map(([allow, flags, mask, sid]) => ({ allow, flags, mask, sid }));

export const anyDescriptor: fc.Arbitrary<Descriptor> = fc
  .tuple(
    fc.constantFrom(0, Control.AUTO_INHERITED, Control.PROTECTED),
    fc.constantFrom(...HOLDERS),
    fc.option(fc.constant(STAFF)),
    fc.option(fc.array(anyAce, { maxLength: 8 }), { freq: 20 }),
  )
  .map(([control, owner, group, dacl]) => ({ control, owner, group, dacl }));
