/** One line of the audit log. */
export interface AuditEntry {
  /** grpc, smb, webdav or console. */
  readonly protocol: string;
  /** The principal; of a refused login, the name that the client gave. */
  readonly user: string;
  readonly address: string;
  readonly action: string;
  readonly share?: string | undefined;
  readonly path?: string | undefined;
  /** Of a rename, link or copy: the new `share:/path`. */
  readonly to?: string | undefined;
  /** Of an operator's action: what it names. */
  readonly details?: Readonly<Record<string, string>> | undefined;
  /** unknown: it may have happened. */
  readonly result: "ok" | "refused" | "failed" | "unknown";
  readonly error?: string | undefined;
}

/** Who did what. */
export interface Audit {
  /** Never throws, never blocks. */
  note(entry: AuditEntry): void;
}
