/**
 * The test kit: conformance suites, a share in memory, seeded parts under virtual time, and checkers. It is for programs
 * that build on Holdfast or on its consensus core; nothing here runs in production.
 */
export * from "./checkers/index.js";
export { CommandRecorder } from "./command-recorder.js";
export {
  fileServerConformance,
  type FileServerCase,
  type FileServerUnderTest,
  type RunningServer,
  type StopPoint,
} from "./file-server-conformance.js";
export * from "./linearizability/index.js";
export { MemoryShare } from "./memory/memory-share.js";
export * from "./memory/memory-vfs.js";
export * from "./sim/index.js";
export {
  type ConformanceHooks,
  type ConformanceSubject,
  kvStoreConformance,
} from "./kv-conformance.js";
export { type VfsCase, vfsConformance } from "./vfs-conformance.js";
