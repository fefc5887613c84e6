/** Who a client is, as authentication has established it. It belongs to the connection and is not replicated. */
export interface Identity {
  /** The principal, under which the cluster records the client's sessions. */
  readonly name: string;
  /** The user's SID, then those of the user's groups, as "S-1-5-...". */
  readonly sids: readonly string[];
  /** Names of the user's groups, where they are known. */
  readonly groups: readonly string[];
}
