/** The records of a key that lack some fields. */
import type { v1 } from "../../wire/index.js";

type Field = keyof v1.IResumeKeyRecord;

/** A field that is left out reads as zero or empty, which is not its value in the cluster. So its type is `never`. */
type Without<Absent extends Field> = Omit<v1.IResumeKeyRecord, Absent> & { [Name in Absent]?: never };

/** What `store` returns. */
export type StoredKey = Without<Exclude<Field, "key" | "owner" | "epoch" | "version" | "changedRevision">>;

/** What `list` yields with `withState: false`. */
export type KeyWithoutState = Without<"state">;
