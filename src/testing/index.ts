/** The test kit: a cluster in the test's process, conformance suites, and a share in memory. Nothing here runs in production. */
export { CommandRecorder } from "./command-recorder.js";
export {
  fileServerConformance,
  type FileServerCase,
  type FileServerUnderTest,
  type RunningServer,
  type StopPoint,
} from "./file-server-conformance.js";
export { startCluster } from "./local-cluster.js";
export type { LocalCluster, LocalServer } from "./local-cluster-api.js";
export { MemoryShare } from "./memory/memory-share.js";
export * from "./memory/memory-vfs.js";
export {
  type ConformanceHooks,
  type ConformanceSubject,
  kvStoreConformance,
} from "./kv-conformance.js";
export { type VfsCase, vfsConformance } from "./vfs-conformance.js";
