import { Session } from "node:inspector/promises";

/** Every so many characters of a source file there is a point that is reached or not. */
const POINT_CHARACTERS = 6;
const POINTS_PER_FILE = 2 ** 16;

/** V8's block coverage of the modules below a directory that are loaded from now on. */
export async function measureCoverage(directory: string): Promise<() => Promise<Set<number>>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  /** The points that were reached since the last call. */
  return async () => {
    const points = new Set<number>();
    const { result } = await session.post("Profiler.takePreciseCoverage");
    for (const { url, scriptId, functions } of result) {
      if (!decodeURIComponent(url).includes(directory)) continue;
      // Outer ranges come first, and inner ones overrule them.
      const ranges = functions.flatMap((each) => each.ranges);
      const pointAt = (offset: number) => Math.ceil(offset / POINT_CHARACTERS);
      const reached = new Uint8Array(pointAt(Math.max(...ranges.map(({ endOffset }) => endOffset))));
      for (const { count, startOffset, endOffset } of ranges)
        reached.fill(Math.min(count, 1), pointAt(startOffset), pointAt(endOffset));
      const first = Number(scriptId) * POINTS_PER_FILE;
      for (let at = 0; at < reached.length; at++) if (reached[at] === 1) points.add(first + at);
    }
    return points;
  };
}

/** Chooses few items that together have all points. Offer the small ones first. */
export class Cover<T, Point> {
  private readonly chosen = new Map<T, ReadonlySet<Point>>();
  private readonly holders = new Map<Point, number>();

  offer(item: T, points: ReadonlySet<Point>): void {
    if ([...points].every((point) => this.holders.has(point))) return;
    this.chosen.set(item, points);
    this.count(points, 1);
  }

  /** Without the items that later ones have made needless. */
  items(): T[] {
    for (const [item, points] of [...this.chosen].reverse()) {
      if ([...points].some((point) => this.holders.get(point) === 1)) continue;
      this.chosen.delete(item);
      this.count(points, -1);
    }
    return [...this.chosen.keys()];
  }

  private count(points: ReadonlySet<Point>, by: number): void {
    for (const point of points) this.holders.set(point, (this.holders.get(point) ?? 0) + by);
  }
}
