/** How long, in the words of a glance: "12 s", "4 min", "2 h". */
export function howLong(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

/** A pause, as exactly as it matters. */
export function pause(ms: number): string {
  if (ms === 0) return "none";
  return ms < 10 ? `${ms.toFixed(1)} ms` : ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;
}

export function bytes(count: number): string {
  const units = ["B", "KB", "MB", "GB", "TB", "PB"];
  let value = count;
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${value < 10 && unit > 0 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

export function clock(ms: number, seconds = true): string {
  const shown: Intl.DateTimeFormatOptions = { hour: "2-digit", minute: "2-digit" };
  if (seconds) shown.second = "2-digit";
  return new Date(ms).toLocaleTimeString("en-GB", shown);
}

export function date(ms: number): string {
  const then = new Date(ms);
  if (new Date().toDateString() === then.toDateString()) return "today";
  return then.toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" });
}

export function day(ms: number): string {
  if (ms === 0) return "";
  return date(ms) === "today" ? `today, ${clock(ms, false)}` : date(ms);
}

/** Joiners are part of an emoji, and some scripts need them between their letters. */
const IN_EMOJI =
  /(?<=\p{Extended_Pictographic}[\uFE0F\p{Emoji_Modifier}]?)\u200D(?=\p{Extended_Pictographic})/u;
const IN_WORD = /(?<=[\p{L}\p{M}])(?<![\p{sc=Latin}\p{sc=Greek}\p{sc=Cyrillic}])\p{Join_Control}(?=\p{L})/u;
const HIDDEN = new RegExp(`(${IN_EMOJI.source}|${IN_WORD.source})|[\\p{Cc}\\p{Cf}\\u2028\\u2029]`, "gu");

/** Names may hold characters that hide or turn what stands beside them: those are shown by their number. */
export function visible(name: string): string {
  return name
    .replaceAll(/\r?\n/g, "↵")
    .replaceAll(HIDDEN, (char, whole?: string) => whole ?? `<${(char.codePointAt(0) ?? 0).toString(16)}>`);
}
