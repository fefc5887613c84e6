import type { Body, Request } from "../request.js";
import { EmptyResponse } from "../wire/messages.js";

/** SMB2_ECHO (MS-SMB2 3.3.5.17). */
export function echo({ connection }: Request): Body {
  for (const session of connection.sessions.values()) session.noteEcho();
  return EmptyResponse.write({});
}
