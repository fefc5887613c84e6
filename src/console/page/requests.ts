/** The page's requests, and the words for those that fail. */
import type { Consequences } from "../picture.js";
import { hasLoginEnded, LOGIN_ENDED, urlOf } from "./live.js";

/** Nothing was done, because the request has other consequences than those that were confirmed. */
export class Unconfirmed extends Error {
  constructor(readonly present: Consequences) {
    super("Nothing is changed yet.");
  }
}

/** Throws what the response says is wrong. */
export async function ask<Answer>(method: string, url: string, body?: unknown): Promise<Answer> {
  const response = await send(method, url, body);
  return (await response.json().catch(() => {
    throw noResponse(method, url);
  })) as Answer;
}

export async function send(
  method: string,
  url: string,
  body: unknown,
  accept = "*/*",
  signal: AbortSignal | null = null,
): Promise<Response> {
  if (hasLoginEnded()) throw new Error(LOGIN_ENDED);
  // With further headers a browser sends a preflight request first, whose rejection the page cannot read.
  const own = method === "GET" ? {} : { "x-holdfast-console": "1", "content-type": "application/json" };
  const response = await fetch(urlOf(url), {
    method,
    headers: { ...own, accept },
    signal,
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  }).catch(() => {
    throw noResponse(method, url);
  });
  if (response.ok) return response;
  throw errorOf(response.status, await response.text().catch(() => ""));
}

/** The console's own errors are JSON. Those of its login are plain text. */
export function errorOf(status: number, body: string): Error {
  try {
    const { error, present } = JSON.parse(body) as { error: string; present?: Consequences };
    return present ? new Unconfirmed(present) : new Error(error);
  } catch {
    if (status === 401 || status === 403) return new Error(LOGIN_ENDED);
    return new Error(body.trim() || "The console does not respond.");
  }
}

function noResponse(method: string, url: string): Error {
  if (hasLoginEnded()) return new Error(LOGIN_ENDED);
  const isRead = method === "GET" || url === "/plan";
  return new Error(
    `There was no response. ${isRead ? "Try again." : "Check whether the change was applied, and try again."}`,
  );
}
