/** Those who want to hear each time that something happens. */
export class Subscribers {
  private readonly all = new Set<() => void>();

  /** The returned function ends it. */
  add(listener: () => void): () => void {
    this.all.add(listener);
    return () => void this.all.delete(listener);
  }

  tell(): void {
    for (const listener of [...this.all]) listener();
  }
}
