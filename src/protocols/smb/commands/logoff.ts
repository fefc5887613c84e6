import { v1 } from "../../../wire/index.js";
import type { Body, Request } from "../request.js";
import { EmptyResponse } from "../wire/messages.js";
import { closeAll } from "./close.js";

/** SMB2_LOGOFF (MS-SMB2 3.3.5.6). Durable and persistent handles stay open for a reconnect. */
export async function logoff(request: Request): Promise<Body> {
  const { session } = request;
  await closeAll(
    request,
    [...session.opens].filter(({ kind }) => kind === v1.HandleKind.PLAIN),
  );
  session.end();
  return EmptyResponse.write({});
}
