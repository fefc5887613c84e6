import assert from "node:assert/strict";
import { grantedBy } from "../../../src/acl/access-check.js";
import { ACCESS_PARTS, type Ace, Part } from "../../../src/acl/descriptor.js";
import { NAMED_RIGHTS } from "../../../src/acl/rights.js";
import { descriptorOfMode, sidsOf } from "../../../src/modes/access-mask.js";
import { labelsOfDescriptor } from "../../../src/modes/from-descriptor.js";
import { may, R_OK, W_OK, X_OK } from "../../../src/modes/rules.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { access } from "../../../src/wire/access.js";
import { repeats, seedOr } from "../../soak.js";
import type { NfsTalker } from "../nfs/client.js";
import * as ops from "../nfs/operations.js";
import type { SmbClient } from "../smb/client.js";
import { closeRequest, must, renameRequest } from "../smb/requests.js";
import {
  accounts,
  ANNA,
  BEN,
  Office,
  openOverSmb,
  PEOPLE,
  placeOf,
  SALES,
  saveOverSmb,
  STAFF,
  USERS,
} from "./office.js";

const SEED = seedOr(1);
const identities = PEOPLE.map((name) => accounts.identityOf(`user:${name}`));
const accountSids = identities.flatMap(({ sids }) => sids.slice(0, 3));

function chance(seed: number) {
  const random = Prng.fromSeed(seed);
  const below = (bound: number) => random.below(bound);
  const pick = <T>(from: readonly T[]) => random.pick(from);
  const dacl = (sids: readonly string[]): Ace[] =>
    Array.from({ length: below(6) }, () => ({
      allow: below(4) > 0,
      flags: 0,
      mask: pick([...NAMED_RIGHTS.values()]),
      sid: pick(sids),
    }));
  return { below, pick, dacl };
}

/** Anna's ways to save or move a file of demo's root. Each returns where the file is afterwards. */
function waysOf(
  office: Office,
  smb: SmbClient,
  nfs: NfsTalker,
): Record<string, (name: string) => Promise<string>> {
  const saving = (save: (name: string) => Promise<unknown>) => async (name: string) => {
    await save(name);
    return `/demo/${name}`;
  };
  const renaming = (rename: (name: string) => Promise<unknown>) => async (name: string) => {
    await rename(name);
    return `/demo/d/${name}`;
  };
  const moving =
    (directory: string, replaces = false) =>
    async (name: string) => {
      const to = `${directory}/${name}`;
      if (replaces) await office.make(to, 0o666, BEN);
      assert.equal(await office.status("anna", "MOVE", `/demo/${name}`, to), replaces ? 204 : 201);
      return to;
    };
  return {
    "SMB save, descriptor at the create": saving((name) => saveOverSmb(smb, name)),
    "SMB save, descriptor afterwards": saving((name) => saveOverSmb(smb, name, ACCESS_PARTS)),
    "SMB save, DACL afterwards": saving((name) => saveOverSmb(smb, name, Part.DACL)),
    "WebDAV save": saving(async (name) =>
      assert.equal(await office.status("anna", "PUT", `/demo/${name}`), 204),
    ),
    "file service save": saving((name) => office.must("anna", { put: placeOf(`/demo/${name}`) })),
    "NFS save": saving(async (name) => {
      const { mode, owner_group: group } = await nfs.on(await nfs.lookUp(name), ops.getattr);
      await nfs.on(await nfs.put("tmp", "new"), ops.setattr({ mode, group }));
      await nfs.must(...nfs.renaming(nfs.root, "tmp", nfs.root, name));
    }),
    "SMB move": renaming(async (name) => {
      const file = await openOverSmb(smb, name, access.delete);
      await must(smb, renameRequest(file, `d\\${name}`));
      await must(smb, closeRequest(file));
    }),
    "NFS move": renaming(async (name) =>
      nfs.must(...nfs.renaming(nfs.root, name, await nfs.lookUp("d"), name)),
    ),
    "file service move": renaming((name) =>
      office.must("anna", { rename: { ...placeOf(`/demo/${name}`), targetPath: `d/${name}` } }),
    ),
    "WebDAV move": moving("/demo/d"),
    "WebDAV move to another share": moving("/other"),
    "WebDAV move to another share, onto a file": moving("/other", true),
    "WebDAV move to another quota": moving("/demo/quota"),
    "WebDAV move to another quota, onto a file": moving("/demo/quota", true),
  };
}

describe(`what users may do before and after a save or a move (SEED=${SEED})`, () => {
  let office: Office;
  let nfs: NfsTalker;
  afterEach(async () => {
    await nfs.disconnect();
    await office.dav.world.destroy();
  });

  /** `protect` gives a new file its permissions; it is called until anna may read and write that. */
  async function compare(
    aclMode: "modes" | "on",
    leftOut: readonly string[],
    protect: (url: string) => Promise<void>,
    check: (after: string[], before: string[], message: string) => void,
  ) {
    office = await Office.start(aclMode);
    nfs = await office.nfs();
    await office.make("/demo/d/", 0o777, 0);
    await office.make("/demo/quota/", 0o2777, 0, STAFF);
    const ways = Object.entries(waysOf(office, await office.smb("anna"), nfs)).filter(
      ([way]) => !leftOut.includes(way),
    );
    for (let round = 0; round < repeats(2, 20); round++)
      for (const [i, [way, run]] of ways.entries()) {
        const name = `f${round}-${i}`;
        office.dav.write(`/demo/${name}`);
        let before: string[] = [];
        while (!before.includes("anna:read") || !before.includes("anna:write")) {
          await protect(`/demo/${name}`);
          before = await office.allowed(`/demo/${name}`);
        }
        const after = await office.allowed(await run(name));
        check(after, before, `${way}: ${before.join(" ")} became ${after.join(" ")}`);
      }
  }
  /** Anna may become the owner, and an owner can give herself anything. */
  const noneGains = (after: string[], before: string[], message: string) =>
    assert.deepEqual(
      after.filter((right) => !before.includes(right) && !right.startsWith("anna")),
      [],
      message,
    );
  const withAcl = (owners: readonly string[]) => {
    const { pick, dacl } = chance(SEED);
    const ofAnna = {
      allow: true,
      flags: 0,
      mask: NAMED_RIGHTS.get("modify") ?? 0,
      sid: accountSids[0] ?? "",
    };
    return (url: string) =>
      office.setAcl(url, {
        control: 0,
        owner: pick(owners),
        group: null,
        dacl: [ofAnna, ...dacl(accountSids)],
      });
  };

  it("is the same with modes, if the user may give the file its owner and group", () => {
    const { below, pick } = chance(SEED);
    return compare(
      "modes",
      [],
      (url) => office.chmod(url, { mode: 0o600 | below(0o200), uid: ANNA, gid: pick([USERS, SALES]) }),
      assert.deepEqual,
    );
  });

  it("is no more with any other owner and group", () => {
    const { below, pick } = chance(SEED);
    const protect = (url: string) =>
      office.chmod(url, {
        mode: below(0o1000) | pick([0o260, 0o206]),
        uid: pick([ANNA, BEN, 2003]),
        gid: pick([SALES, STAFF, 2004]),
      });
    // Over NFS the program decides what to do when its chgrp fails.
    return compare("modes", ["NFS save"], protect, noneGains);
  });

  // NFS has no way to read an ACL, and so none to save one.
  it("is the same with ACLs, if the user owns the file", () =>
    compare("on", ["NFS save"], withAcl(accountSids.slice(0, 1)), assert.deepEqual));

  it("is no more with ACLs and any other owner", () => {
    // As on Windows, a descriptor that names another owner is rejected.
    const leftOut = ["NFS save", "SMB save, descriptor at the create", "SMB save, descriptor afterwards"];
    return compare("on", leftOut, withAcl(identities.slice(1).map(({ sids }) => sids[0] ?? "")), noneGains);
  });
});

describe(`the mode for a descriptor (SEED=${SEED})`, () => {
  const anna = { uid: ANNA, gid: USERS, gids: [SALES] };

  it("is the mode that the descriptor was made from", () => {
    for (const type of ["file", "directory"] as const)
      for (const mode of [...Array(0o1000).keys(), ...(type === "file" ? [] : [0o1777, 0o1770])]) {
        const labels = { mode, uid: ANNA, gid: SALES };
        const fresh = { type, mode: 0o644, uid: ANNA, gid: USERS };
        assert.deepEqual(labelsOfDescriptor(anna, [], fresh, descriptorOfMode({ type, ...labels })), labels);
      }
  });

  it("grants no user more than a random DACL does", () => {
    const { pick, dacl } = chance(SEED);
    const users = identities.map(({ posix = anna, sids }) => ({ posix, sids: [...sids, ...sidsOf(posix)] }));
    const all = users.flatMap(({ sids }) => sids);
    for (let i = 0; i < repeats(3_000, 100_000); i++) {
      const given = { control: 0, owner: pick(all), group: pick(all), dacl: dacl(all) };
      const { posix: who = anna, sids: own } = accounts.identityOf(pick(["user:anna", "user:root"]));
      const labels = labelsOfDescriptor(
        who,
        own,
        { type: "file", mode: 0o666, uid: ANNA, gid: USERS },
        given,
      );
      for (const { posix, sids } of users)
        for (const [bit, right] of [
          [R_OK, access.readData],
          [W_OK, access.writeData],
          [X_OK, access.execute],
        ] as const)
          if (may(posix, { type: "file", ...labels }, bit) && !(grantedBy(given, new Set(sids)) & right))
            assert.fail(JSON.stringify({ given, labels, posix }));
    }
  });
});
