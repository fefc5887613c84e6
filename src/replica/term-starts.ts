import type { Index, Term } from "../raft/index.js";

/** The term of each applied index, as the few places where it changes. */
export class TermStarts {
  private starts: { readonly index: Index; readonly term: Term }[] = [];

  /** Indices ascend; a term that is already known changes nothing. */
  note(index: Index, term: Term): void {
    const last = this.starts[this.starts.length - 1];
    if (last === undefined || term > last.term) this.starts.push({ index, term });
  }

  at(index: Index): Term {
    for (let i = this.starts.length - 1; i >= 0; i--) {
      const start = this.starts[i] as { index: Index; term: Term };
      if (start.index <= index) return start.term;
    }
    throw new Error(`invariant: the term of applied index ${index} is known`);
  }

  forgetBefore(index: Index): void {
    while (this.starts.length > 1 && (this.starts[1] as { index: Index }).index <= index) this.starts.shift();
  }

  reset(index: Index, term: Term): void {
    this.starts = [{ index, term }];
  }
}
