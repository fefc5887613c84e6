/** The command as a server of its group. */
import { CoordinatorLink } from "../../client/connection/coordinator-link.js";
import { clientSecurity, GrpcClientNetwork } from "../../client/connection/grpc-network.js";
import { resolveOptions } from "../../client/connection/options.js";
import { processRuntime } from "../../client/connection/process-runtime.js";
import { type KeyServerOptions, LABELS } from "../../client/keys/key-server.js";
import { ResumeKeys } from "../../client/keys/keys.js";
import { programWatchdog } from "../../watchdog/program-watchdog.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { runFlagsOf, runLabelsOf } from "../../wire/run-labels.js";
import { groupOf } from "../../wire/server-record.js";
import type { CliContext } from "../context.js";
import type { Guard } from "../lock/guard.js";
import type { Settings } from "./settings.js";

export interface Membership {
  readonly keys: ResumeKeys;
  /** Throws if a server of the group that is up would give a request another key, or treat it otherwise. True: one of this name is up. */
  checkPeers(): Promise<boolean>;
}

/** Connects at the first call. The guard is the watchdog. The event loop only relays, so the lease needs no thread. */
export function join(
  { endpoints: nodes, tls, timeoutMs: deadlineMs }: CliContext,
  settings: Settings,
  guard: Guard,
  listener: Pick<KeyServerOptions, "onRecall" | "onLeaseLost">,
): Membership {
  const { name, group, address, insecure, leaseMs, key, release, hasState, isIdempotent } = settings;
  const client = { nodes, deadlineMs, ...(tls && { tls }) };
  const link = resolveOptions(client);
  const runtime = processRuntime();
  const watchdog = programWatchdog(tls, (word) => guard.tell({ word }));
  const network = new GrpcClientNetwork(runtime.clock, clientSecurity(tls), undefined, watchdog);
  const labels = runLabelsOf({ key: key?.text, hasState, isIdempotent, releases: release !== null });
  const server = {
    ...client,
    ...listener,
    server: name,
    group,
    address,
    insecure,
    leaseMs,
    [LABELS]: labels,
  };
  const options = { ...server, watchdog: true, balance: release !== null };
  const keys = new ResumeKeys(network, runtime, link, options, () => network.close());
  const checkPeers = async () => {
    const reader = new CoordinatorLink(network, runtime, link);
    const { response } = await reader
      .call({ query: { nodes: {} } }, deadlineMs)
      .finally(() => reader.close());
    const error = response.error ?? response.answer?.error;
    if (error) throw HoldfastError.fromDetail(error);
    const own = runFlagsOf({ labels });
    for (const peer of response.answer?.nodes ?? []) {
      const isPeer = peer.status === v1.NodeStatus.NODE_UP && groupOf(peer) === group && peer.name !== name;
      if (!isPeer || !peer.foreign || runFlagsOf(peer) === own) continue;
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `server ${peer.name} of group ${group} runs ${runFlagsOf(peer) ?? "another program"}, and this one ${own}`,
        {
          next: "give all the same --key, --state and --idempotent. To change those, stop the whole group first",
        },
      );
    }
    return (response.answer?.nodes ?? []).some(
      (each) => each.name === name && each.status === v1.NodeStatus.NODE_UP,
    );
  };
  return { keys, checkPeers };
}
