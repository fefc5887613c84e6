import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import { GuessGuard } from "../../../src/auth/users/guess-guard.js";
import { ntHash } from "../../../src/auth/users/passwords.js";
import type { User } from "../../../src/auth/users/users.js";
import { PASSWORD } from "../../../src/testing/smb/talker.js";
import { type Link, SimListener } from "./sim-socket.js";

const ANNA: User = {
  name: "anna",
  principal: "user:anna",
  ntHash: ntHash(PASSWORD),
  password: null,
  tokens: [],
};

/** One user, and no encryption. */
export function smbSettings(runtime: SmbServer["runtime"]) {
  return { users: { find: () => ANNA }, guard: new GuessGuard(runtime), encrypt: false };
}

/** Serves SMB for a node, from its first client on. */
export function smbListener(
  parts: Pick<SmbServer, "name" | "runtime" | "node" | "shares">,
): (client: Link) => Link {
  let listener: SimListener | null = null;
  return (client) => {
    if (listener === null) {
      listener = new SimListener();
      void smbProtocol({ ...parts, ...smbSettings(parts.runtime) }, listener).start();
    }
    return listener.link(client);
  };
}
