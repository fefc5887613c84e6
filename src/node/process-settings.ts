/** How a node's process is to be started, by whatever starts it: `holdfast up`, the demo, benchmarks; deploy/ says the same. */

/**
 * Flags of the JavaScript engine. Young objects get 64 MB halves instead of 16: answers and events of a busy node then
 * die before the collector copies them.
 *
 * The old generation is not collected before it has 192 MB: the engine grows a small heap by a tenth between collections,
 * and counts buffers that the next young collection frees, so a busy follower would mark its whole heap
 * again and again. It changes nothing for a heap that is larger than that.
 *
 * The engine does not shrink the heap of an idle node. Unlike a usual collection, that one drops the hidden classes of objects which
 * only exist during a call, and with them most optimized code. The next thousands of calls would take a quarter longer.
 */
export const NODE_FLAGS: readonly string[] = [
  "--max-semi-space-size=64",
  "--initial-old-space-size=192",
  "--no-memory-reducer",
];

/** A call that hangs in a share keeps its thread of the pool, so there are many; bin/holdfast.js says the same. */
export const NODE_ENVIRONMENT: Readonly<Record<string, string>> = { UV_THREADPOOL_SIZE: "128" };
