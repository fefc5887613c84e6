/** The arguments of `once`, in both of its forms. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { checkFunction, checkOptions, checkText, invalid } from "../connection/arguments.js";
import { DURATIONS, lifetimeOf, type OnceOptions, type OneRequestOptions } from "./key-options.js";
import type { KeyCall } from "./key-requests.js";
import type { ServerParts } from "./key-server.js";
import { digestOf } from "./key-values.js";

export function onceCallOf(
  parts: ServerParts,
  key: string,
  rest: unknown[],
): { call: KeyCall; deadlineMs: number } {
  const isNumbered = typeof rest[0] !== "object";
  const [request, steps, more] = (isNumbered ? rest : [1, ...rest]) as [
    number,
    KeyCall["steps"],
    OnceOptions?,
  ];
  if (!Number.isSafeInteger(request) || request < 1)
    throw invalid(
      "request",
      request,
      "a client counts its requests with a number from 1. For an id, make it part of the key, and leave the number out",
    );
  checkText("key", key);
  for (const name of ["intent", "effect"] as const) checkFunction(name, steps?.[name]);
  if (parts.server.resolve === undefined)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "once() needs the option resolve of connectKeys");
  // The steps of a numbered request may be any object of the program.
  for (const given of isNumbered ? [more] : [steps, more]) checkOptions(given, ["fingerprint", ...DURATIONS]);
  const options: OneRequestOptions = { ...steps, ...more };
  if (!isNumbered && options.fingerprint === undefined)
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      "once() without a request number needs the option fingerprint",
      {
        next: "pass the request's arguments, or null if another request under this key shall get the first one's response",
      },
    );
  const { deadlineMs = parts.settings.deadlineMs } = options;
  const fingerprint = digestOf(options.fingerprint);
  const call = {
    key,
    request,
    fingerprint,
    steps,
    ...lifetimeOf(options),
    atMs: parts.deadline(options),
    isSingle: !isNumbered,
    despiteDrain: !isNumbered || parts.state() === "leaving",
    hasIntent: false,
  };
  return { call, deadlineMs };
}
