import { duration } from "../wire/format.js";
import { limits } from "../wire/limits.js";

/** What a restore and a recovery tell the operator before they ask. */
export const GRANT_WAIT = `All named locks and the leases of all key servers end. Once started, the cluster grants no key for ${duration(limits.serverLeaseMsMax)} and no lock for ${duration(limits.handleTimeoutMsMax)}, unless you run holdfast resume-grants.`;
