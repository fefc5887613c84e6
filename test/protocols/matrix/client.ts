/** How somebody has a file. */
export type Hold =
  | "reads it"
  | "writes, others read"
  | "has it alone"
  | "locked its bytes"
  | "deletes it on closing"
  /** "new" is written once somebody asks. */
  | "caches its writes";

/** What somebody else wants with it. */
export const OPERATIONS = ["read", "write", "lock", "delete", "rename"] as const;
export type Operation = (typeof OPERATIONS)[number];

/** One way in to the files, with a client of its own at one node. */
export interface ProtocolClient {
  /** How this protocol can have a file. */
  readonly holds: readonly Hold[];
  /** Takes the file so; answers what gives it back. */
  hold(file: string, how: Hold): Promise<() => Promise<unknown>>;
  /** Tries it, and answers what was read, "done", or the protocol's own word for why not. */
  want(file: string, operation: Operation): Promise<string>;
}
