/** Files as people type them, `share:/path`, in a text that names them `share:path`, as those of the replicated state do. */
export function typedPaths(text: string, shares: Iterable<string>): string {
  let typed = text;
  for (const share of shares)
    if (typed.includes(`${share}:`)) {
      const name = share.replace(/[.$^(){}[\]|*+?\\]/g, "\\$&");
      typed = typed.replaceAll(new RegExp(`(?<![\\w.-])${name}:(?=[^/\\s])`, "g"), () => `${share}:/`);
    }
  return typed;
}
