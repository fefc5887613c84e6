import assert from "node:assert/strict";
import { AES_CMAC } from "../../../src/protocols/smb/crypto/signing.js";
import {
  HEADER,
  SMB2_CREATE,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_SESSION_SETUP,
} from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_LOGON_FAILURE,
  STATUS_OBJECT_NAME_NOT_FOUND,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { createBody, fixed, PASSWORD, SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const AES_GMAC = 2;
const FILE_OPEN = 1;

/** A session, and a further connection of its client that is no channel of it yet. */
async function twoConnections(): Promise<[SmbClient, SmbClient]> {
  const server = await new SmbWorld().server();
  const first = await client(server);
  const second = new SmbClient(server, first.guid);
  await second.negotiate();
  second.treeId = first.treeId;
  return [first, second];
}

describe("SMB: session binding", () => {
  it("a client that offers AES-GMAC, whose nonces a binding would repeat, gets AES-CMAC", async () => {
    const { body } = await new SmbClient(await new SmbWorld().server()).negotiate(AES_GMAC);
    assert.equal(body.readUInt16LE(body.length - 2), AES_CMAC);
  });

  it("a request with the signature of the first channel does not run on a connection that is not bound", async () => {
    const [first, second] = await twoConnections();
    // From here on it signs with the first channel's key, so its requests equal recorded ones.
    assert.equal(await second.logon("anna", "wrong", 0n, first), STATUS_LOGON_FAILURE);
    const [, replayed] = await second.ask(
      { command: SMB2_SESSION_SETUP, body: fixed(25, { u16_12: HEADER + 24 }) },
      { command: SMB2_CREATE, body: createBody("replayed"), flags: SMB2_FLAGS_RELATED_OPERATIONS },
    );
    assert.equal(replayed?.status, STATUS_USER_SESSION_DELETED);
    const { status } = await first.create("replayed", { disposition: FILE_OPEN });
    assert.equal(status, STATUS_OBJECT_NAME_NOT_FOUND);
  });

  it("only the session's own user binds a channel", async () => {
    const [first, second] = await twoConnections();
    assert.equal(await second.logon("ben", PASSWORD, 0n, first), STATUS_ACCESS_DENIED);
    assert.equal((await second.create("file")).status, STATUS_USER_SESSION_DELETED);
    assert.equal(await second.logon("anna", PASSWORD, 0n, first), 0);
    assert.equal((await second.create("file")).status, 0);
  });
});
