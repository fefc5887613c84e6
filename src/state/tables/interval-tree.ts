/** From `offset` up to `end`, without it. Numbers and bigints compare exactly with each other. */
export interface Interval {
  readonly offset: number | bigint;
  readonly end: number | bigint;
}

interface Node<T extends Interval> {
  readonly item: T;
  left: Node<T> | null;
  right: Node<T> | null;
  height: number;
  /** The greatest end in the subtree. */
  end: number | bigint;
}

/** An AVL tree of intervals, ordered by offset, then end, then `tieBreak`. */
export class IntervalTree<T extends Interval> {
  #root: Node<T> | null = null;

  /** `tieBreak` must not be zero for two different items with the same bounds. */
  constructor(private readonly tieBreak: (a: T, b: T) => number) {}

  get isEmpty(): boolean {
    return this.#root === null;
  }

  add(item: T): void {
    this.#root = this.#insert(this.#root, item);
  }

  delete(item: T): void {
    this.#root = this.#remove(this.#root, item);
  }

  /** The first item that overlaps and passes the test. An empty interval overlaps those that strictly span it. */
  overlapping(interval: Interval, test: (item: T) => boolean): T | undefined {
    return search(this.#root, interval, test);
  }

  /** The first item with exactly these bounds. */
  exactly(interval: Interval): T | undefined {
    let found: T | undefined;
    for (let node = this.#root; node !== null; ) {
      const order = byBounds(interval, node.item);
      if (order === 0) found = node.item;
      node = order <= 0 ? node.left : node.right;
    }
    return found;
  }

  #insert(node: Node<T> | null, item: T): Node<T> {
    if (node === null) return { item, left: null, right: null, height: 1, end: item.end };
    if ((byBounds(item, node.item) || this.tieBreak(item, node.item)) < 0)
      node.left = this.#insert(node.left, item);
    else node.right = this.#insert(node.right, item);
    return balance(node);
  }

  #remove(node: Node<T> | null, item: T): Node<T> | null {
    if (node === null) return null;
    if (node.item === item) {
      if (node.left === null || node.right === null) return node.left ?? node.right;
      let next = node.right;
      while (next.left !== null) next = next.left;
      next.right = this.#remove(node.right, next.item);
      next.left = node.left;
      return balance(next);
    }
    if ((byBounds(item, node.item) || this.tieBreak(item, node.item)) < 0)
      node.left = this.#remove(node.left, item);
    else node.right = this.#remove(node.right, item);
    return balance(node);
  }
}

function byBounds(a: Interval, b: Interval): number {
  if (a.offset < b.offset) return -1;
  if (a.offset > b.offset) return 1;
  return a.end < b.end ? -1 : a.end > b.end ? 1 : 0;
}

function search<T extends Interval>(
  root: Node<T> | null,
  interval: Interval,
  test: (item: T) => boolean,
): T | undefined {
  for (let node = root; node !== null && node.end > interval.offset; node = node.right) {
    const found = search(node.left, interval, test);
    if (found !== undefined || node.item.offset >= interval.end) return found;
    if (node.item.end > interval.offset && test(node.item)) return node.item;
  }
  return undefined;
}

function balance<T extends Interval>(node: Node<T>): Node<T> {
  const { left, right } = node;
  const lean = (left?.height ?? 0) - (right?.height ?? 0);
  if (left !== null && lean > 1) {
    const isZigzag = left.right !== null && left.right.height > (left.left?.height ?? 0);
    return rotateRight(node, isZigzag ? rotateLeft(left, left.right as Node<T>) : left);
  }
  if (right !== null && lean < -1) {
    const isZigzag = right.left !== null && right.left.height > (right.right?.height ?? 0);
    return rotateLeft(node, isZigzag ? rotateRight(right, right.left as Node<T>) : right);
  }
  return update(node);
}

function rotateRight<T extends Interval>(node: Node<T>, left: Node<T>): Node<T> {
  node.left = left.right;
  left.right = update(node);
  return update(left);
}

function rotateLeft<T extends Interval>(node: Node<T>, right: Node<T>): Node<T> {
  node.right = right.left;
  right.left = update(node);
  return update(right);
}

function update<T extends Interval>(node: Node<T>): Node<T> {
  const { item, left, right } = node;
  node.height = 1 + Math.max(left?.height ?? 0, right?.height ?? 0);
  node.end = item.end;
  if (left !== null && left.end > node.end) node.end = left.end;
  if (right !== null && right.end > node.end) node.end = right.end;
  return node;
}
