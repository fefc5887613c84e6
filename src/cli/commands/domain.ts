import { splitName } from "../../auth/domain/domain.js";
import { Winbind } from "../../auth/domain/winbind.js";
import { realScheduler } from "../../runtime/index.js";
import { parseSid } from "../../wire/sid.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printResponse } from "../output.js";

/** `holdfast domain sid NAME`: the entry for a share's `users`. Given a SID, the name. */
export async function showSid(context: CliContext, text: string): Promise<number> {
  const winbind = await Winbind.load(realScheduler).catch((error: Error) => {
    throw usageError(error.message, "or look the SID up on a domain controller");
  });
  const { domain } = await winbind.names();
  const given = parseSid(text.replace(/^(group|sid):/, ""));
  const sid = given ?? (await winbind.lookupName(...splitName(text, domain)));
  const account = sid === null ? null : await winbind.lookupSid(sid);
  if (account === null) {
    await winbind.ping();
    throw usageError(`${domain} has no user or group ${text}`, "wbinfo -u and wbinfo -g list them");
  }
  const name = `${account.domain}\\${account.name}`;
  const entry = `${account.kind === "user" ? "sid" : "group"}:${account.sid}`;
  printResponse(
    context,
    { kind: "DomainAccount", name, sid: account.sid, type: account.kind, entry },
    given === null ? entry : name,
  );
  return EXIT.ok;
}
