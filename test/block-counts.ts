import { Session } from "node:inspector/promises";

/**
 * Has V8 count the blocks of code that run, a cost that no busy machine changes. It counts only in modules that are loaded later, so
 * this is for a worker thread. The returned function tells those of `src` since its last call.
 */
export async function countBlocks(): Promise<() => Promise<number>> {
  const inspector = new Session();
  inspector.connect();
  await inspector.post("Profiler.enable");
  await inspector.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  return async () => {
    const { result } = await inspector.post("Profiler.takePreciseCoverage");
    const functions = result.filter(({ url }) => url.includes("/dist/src/")).flatMap((s) => s.functions);
    return functions.flatMap(({ ranges }) => ranges).reduce((sum, { count }) => sum + count, 0);
  };
}
