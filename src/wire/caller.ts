/** The principal of all clients of NFS exports without an account. No user or certificate can have it. */
export const NFS_SYS = "nfs:sys";

/** With this metadata, a stream of `FileService.Session` asks for a POSIX session with an operator's rights to all files. */
export const AS_OPERATOR = "holdfast-as-operator";

/** The part of a gRPC server call that identifies the caller. */
interface AuthenticatedCall {
  getAuthContext?(): { sslPeerCertificate?: { subject?: { CN?: string | string[] } } };
}

/**
 * The name in the caller's certificate (its common name); null on a connection without TLS, where callers prove
 * nothing.
 */
export function provenName(call: unknown): string | null {
  const certificate = (call as AuthenticatedCall).getAuthContext?.().sslPeerCertificate;
  const name = certificate?.subject?.CN;
  if (certificate === undefined) return null;
  const first = (Array.isArray(name) ? name[0] : name) ?? "";
  return first === NFS_SYS ? "" : first;
}
