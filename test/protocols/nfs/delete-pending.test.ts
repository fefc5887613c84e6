import assert from "node:assert/strict";
import { SMB2_CREATE } from "../../../src/protocols/smb/wire/header.js";
import { STATUS_DELETE_PENDING } from "../../../src/protocols/smb/wire/status.js";
import { createBody } from "../smb/client.js";
import { closeRequest, MAY_DELETE, must, renameRequest, send, setInfoRequest } from "../smb/requests.js";
import { client } from "../smb/world.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const FILE_DISPOSITION_INFORMATION = 13;

describe("a directory that an SMB client has made delete pending", () => {
  const at = useNfs();

  it("takes no name over SMB or NFS, and goes with its close", async () => {
    const { a, world } = at;
    const fh = await a.put("f", "text");
    const smb = await world.until(client(world.smbAt("n2")));
    const { file } = await world.until(smb.create("d", { access: MAY_DELETE, options: 1 }));
    const d = await a.lookUp("d");
    await world.until(must(smb, setInfoRequest(file, FILE_DISPOSITION_INFORMATION, Buffer.of(1))));

    for (const making of [
      ops.open("new", { create: "unchecked" }),
      ops.mkdir("new"),
      ops.symlink("new", "f"),
    ])
      assert.equal(await a.status(ops.putfh(d), making), "ACCESS");
    assert.equal(await a.status(...a.renaming(a.root, "f", d, "new")), "ACCESS");
    assert.equal(await a.status(ops.putfh(fh), ops.savefh, ops.putfh(d), ops.link("new")), "ACCESS");

    const source = await world.until(smb.create("f", { access: MAY_DELETE }));
    for (const request of [
      { command: SMB2_CREATE, body: createBody("d\\new") } as const,
      renameRequest(source.file, "d\\new"),
    ])
      assert.equal((await world.until(send(smb, request))).status, STATUS_DELETE_PENDING);

    await world.until(must(smb, closeRequest(file)));
    assert.deepEqual(await a.list(), ["f"]);
  });
});
