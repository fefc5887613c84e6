/** A node serves files while it holds its lease, unless the storage of all its shares hangs or fails. */
export function servesFiles(node: {
  readonly leaseLeftMs: number | null;
  readonly shares: readonly { readonly health?: string | null | undefined }[];
}): boolean {
  const { leaseLeftMs, shares } = node;
  return (leaseLeftMs ?? 0) > 0 && (shares.length === 0 || shares.some(({ health }) => health !== "failed"));
}
