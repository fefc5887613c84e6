/** The sizes and limits of a resume key's entries, and its alarm. The state and the library judge an update by the same rules. */
import { time } from "./format.js";
import { limits } from "./limits.js";

/** Counted for each entry besides its name and its value, so that the limits also bound the number of entries. */
const ENTRY_OVERHEAD = 64;

/** The alarm of a kept task, which is always due. A program's own alarms are later. */
export const KEPT = 1;

/** A later date has no year of four digits, and the latest are no dates at all. */
const LAST_SHOWN_MS = Date.UTC(9999, 11, 30);

/** An alarm as people read it: a time in UTC, or "kept". Empty: there is none. */
export function alarmText(alarmMs: number): string {
  return alarmMs === KEPT ? "kept" : (time(Math.min(alarmMs, LAST_SHOWN_MS))?.replace(/\.\d+Z$/, "Z") ?? "");
}

export function entryBytes(name: string, valueBytes: number): number {
  return Buffer.byteLength(name) + valueBytes + ENTRY_OVERHEAD;
}

/** Each of these returns what exceeds a limit, or null. */
export function entryExcess(name: string, valueBytes: number): string | null {
  if (Buffer.byteLength(name) > limits.keyBytesMax)
    return `the name of an entry is longer than ${limits.keyBytesMax} bytes`;
  return valueBytes > limits.entryBytesMax
    ? `entry ${JSON.stringify(name)} has ${valueBytes} bytes, the limit is ${limits.entryBytesMax}`
    : null;
}

export function updateExcess(key: string, changedBytes: number, keyBytes: number): string | null {
  if (changedBytes > limits.updateBytesMax)
    return `an update of resume key "${key}" changes ${changedBytes} bytes, the limit is ${limits.updateBytesMax}`;
  return keyBytes > limits.keyEntriesBytesMax
    ? `the entries of resume key "${key}" would have ${keyBytes} bytes, the limit is ${limits.keyEntriesBytesMax}`
    : null;
}
