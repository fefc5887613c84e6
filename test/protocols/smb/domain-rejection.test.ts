import assert from "node:assert/strict";
import { domainRejection } from "../../../src/auth/domain/winbind.js";
import { STATUS_LOGON_FAILURE } from "../../../src/protocols/smb/wire/status.js";
import { SmbClient } from "./client.js";
import { SmbWorld } from "./world.js";

describe("an NTLM login that the domain rejects", () => {
  it("tells the client what is wrong with the account, and never whether the name exists", async () => {
    const server = await new SmbWorld().server();
    const statusAfter = async (status: string) => {
      const passThrough = {
        targetNames: () => null,
        isNamedBy: () => true,
        verify: () => Promise.reject(domainRejection(`NT_STATUS_${status}`, "carl")),
      };
      const client = new SmbClient({ ...server, domain: { kerberos: () => null, passThrough } });
      await client.negotiate();
      return client.logon("carl");
    };
    assert.equal(await statusAfter("PASSWORD_MUST_CHANGE"), 0xc0000224);
    assert.equal(await statusAfter("ACCOUNT_DISABLED"), 0xc0000072);
    for (const status of ["WRONG_PASSWORD", "NO_SUCH_USER"])
      assert.equal(await statusAfter(status), STATUS_LOGON_FAILURE);
  });
});
