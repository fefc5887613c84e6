/** The thread of `lease-thread.ts`. Each message has the voters' addresses, and asks for one heartbeat. */
import { parentPort, workerData } from "node:worker_threads";
import { hostClock } from "../../runtime/clock.js";
import { processRuntime } from "../connection/process-runtime.js";
import { clientSecurity, GrpcClientNetwork } from "../connection/grpc-network.js";
import { KeyLease } from "./key-lease.js";
import type { LeaseThreadData } from "./lease-thread.js";

const { identity, tls, untilMs } = workerData as LeaseThreadData;
const runtime = { ...processRuntime(), clock: hostClock };
const lease: KeyLease = new KeyLease(new GrpcClientNetwork(hostClock, clientSecurity(tls)), runtime, {
  ...identity,
  isPaced: true,
  onGranted: () => Atomics.store(untilMs, 0, BigInt(Math.floor(hostClock.monotonicMs() + lease.leftMs()))),
});
parentPort?.on("message", (voters: string[]) => {
  lease.setCoordinators(voters);
  lease.beat();
});
