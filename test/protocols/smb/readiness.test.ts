import assert from "node:assert/strict";
import { RETRY_TIMEOUT_MS } from "../../../src/protocols/caller.js";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { SmbClient } from "./client.js";
import { SmbWorld } from "./world.js";

const STEP_MS = 25;

for (const lacking of ["quorum", "node lease"] as const)
  describe(`SMB: a node without its ${lacking}`, () => {
    async function outage() {
      const world = new SmbWorld();
      const healthy = await world.server();
      const { lease } = world.nodes.get("n1") ?? assert.fail();
      let hasQuorum = true;
      const server: SmbServer = { ...healthy, hasQuorum: () => Promise.resolve(hasQuorum) };
      const serves = (value: boolean) => (lacking === "quorum" ? (hasQuorum = value) : (lease.held = value));
      serves(false);
      const pass = async (ms: number) => {
        await quiet();
        world.time.advance(ms);
        await quiet();
      };
      return { smb: new SmbClient(server), pass, recover: () => serves(true) };
    }

    it("holds the NEGOTIATE, answers as soon as it serves, and leaves the full time for the login", async () => {
      const { smb, pass, recover } = await outage();
      const negotiated = smb.negotiate();
      await pass(RETRY_TIMEOUT_MS - 2 * STEP_MS);
      assert.deepEqual([smb.messages.length, smb.closed], [0, false]);
      recover();
      await pass(STEP_MS);
      assert.equal(smb.messages.length, 1);
      assert.equal((await negotiated).status, 0);
      await pass(limits.smbLogonWithinMs - 1);
      assert.equal(await smb.logon(), 0);
    });

    it("closes the connection without a response if that takes long, also after a negotiate in SMB 1", async () => {
      for (const isSmb1 of [false, true]) {
        const { smb, pass } = await outage();
        const smb1 = Buffer.from(`${"\xffSMB\x72".padEnd(35, "\0")}\x02SMB 2.002\0`, "latin1");
        void (isSmb1 ? smb.connection.receive(smb1) : smb.negotiate());
        await pass(RETRY_TIMEOUT_MS);
        assert.deepEqual([smb.messages.length, smb.closed], [0, true]);
      }
    });
  });
