import assert from "node:assert/strict";
import { INHERITABLE } from "../../../src/acl/inheritance.js";
import { encodeNtacl } from "../../../src/acl/ntacl.js";
import { localSid } from "../../../src/auth/identity.js";
import { access } from "../../../src/wire/access.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const ACCESS4_LOOKUP = 0x02;

describe("directories above an NFS client's own, to which its user has no right", () => {
  const at = useNfs();

  /** ben may use `staff/sales/ben`, and nothing else below `staff`. */
  async function start() {
    const { world, a } = at;
    const [, , staff, , sales, , own] = await a.must(
      ops.putfh(a.root),
      ...[ops.mkdir("staff"), ops.getfh, ops.mkdir("sales"), ops.getfh, ops.mkdir("ben"), ops.getfh],
    );
    for (const directory of [sales, own] as Buffer[])
      await a.on(directory, ops.open("note", { create: "guarded" }));
    for (const [path, user] of [
      ["staff", "anna"],
      ["staff/sales/ben", "ben"],
    ] as const) {
      const sid = localSid("", `user:${user}`);
      const dacl = [{ allow: true, flags: INHERITABLE, mask: access.all, sid }];
      const descriptor = encodeNtacl({ control: 0, owner: sid, group: null, dacl });
      await world.nodeOf("n1").vfs.setAttributes(path, { descriptor });
    }
    for (const name of ["n1", "n2"])
      Object.assign(world.nodeOf(name).node.core.options, { aclMode: () => "on" });
    world.export("demo", {
      nfs: [
        { from: "192.0.2.2", as: "user:ben" },
        { from: "192.0.2.1", as: "user:anna" },
      ],
    });
    return { ben: await world.mount("b", "192.0.2.2"), staff: staff as Buffer, sales: sales as Buffer };
  }

  it("are entered as Linux does it, also by their filehandles after a failover", async () => {
    const { ben, sales } = await start();
    let directory = ben.root;
    for (const name of ["staff", "sales", "ben"]) {
      assert.ok(Number(await ben.on(directory, ops.accessOf)) & ACCESS4_LOOKUP, name);
      [, , directory] = await ben.must(ops.putfh(directory), ops.lookup(name), ops.getfh, ops.getattr);
    }
    await ben.on(directory, ops.open("note"));
    await at.world.failOver();
    assert.equal(await ben.on(sales, ops.accessOf), ACCESS4_LOOKUP);
    assert.deepEqual((await ben.must(ops.putfh(directory), ops.lookupp, ops.getfh))[2], sales);
  });

  it("show nothing of themselves or of their files", async () => {
    const { ben, staff, sales } = await start();
    const shown = async (directory: Buffer, client = ben) => {
      const { mode, owner, size, numlinks, time_modify } = await client.on(directory, ops.getattr);
      return [mode, owner, size, numlinks, time_modify];
    };
    assert.deepEqual(await shown(sales), [0o111, "65534", 0, 1, 0n]);
    assert.equal((await shown(sales, at.a))[0], 0o755);
    // He may list the root.
    assert.deepEqual(await shown(staff), await shown(staff, at.a));
    for (const operation of [
      ops.readdir(0n),
      ops.lookup("note"),
      ops.open("note"),
      ops.mkdir("new"),
      ops.remove("note"),
      ops.setattr({ mode: 0o777 }),
    ])
      assert.equal(await ben.statusOn(sales, operation), "ACCESS");
  });

  it("let a client forget the names that it has looked up in them", async () => {
    const { ben, sales } = await start();
    const before = await ben.on(sales, ops.getattr);
    at.world.pass(1);
    assert.notEqual((await ben.on(sales, ops.getattr)).change, before.change);
  });
});
