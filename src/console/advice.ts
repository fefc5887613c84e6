/** The nodes advise commands. Where the console can do the same, its errors name its own pages. */
import { ErrorCode, type HoldfastError } from "../wire/errors.js";
import { rewordError } from "../wire/reword.js";

const IN_THE_CONSOLE: readonly (readonly [RegExp, string])[] = [
  [/^holdfast (status|nodes|ops list|failovers)(?=$|,)/, "see the page Cluster"],
  [/^holdfast (locks|keys)( shows the holder)?$/, "see the page Locks and keys"],
  [/^holdfast (handles|sessions)$/, "see the page Open files"],
  [/^holdfast (shares list|files ls shows the shares that it may use)(?=$|,)/, "see the page Shares"],
  [/^holdfast users list(?=$|,)/, "see the page Users"],
  [/^holdfast uncordon (\S+)$/, "uncordon $1 on the page Cluster"],
  [/: holdfast users token NAME LABEL --remove$/, " on the page Users"],
  [/: holdfast users passwd \S+ --disable$/, " with Disable"],
  [/^--reason TEXT$/, "type a reason"],
  [/^run the command again$/, "try again"],
];

/** The page shows them as they are. */
export function inWords({ code, message, extras }: HoldfastError): string {
  // The library's advice is for programs that hold the session.
  const isUnknown = code === ErrorCode.OUTCOME_UNKNOWN && extras.requestId !== undefined;
  const advice = isUnknown ? "reload the page, and look whether it was done" : rewordError(extras.next ?? "");
  const next = IN_THE_CONSOLE.reduce((text, [command, page]) => text.replace(command, page), advice);
  return `${rewordError(message)}${next ? `. Next: ${next}` : ""}`;
}
