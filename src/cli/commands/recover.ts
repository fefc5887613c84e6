import { readFileSync } from "node:fs";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeConfig } from "../../node/config.js";
import type { Survivor } from "../../recovery/recover.js";
import { useTls } from "../../admin/endpoint.js";
import { askEach } from "../../admin/ask.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { time } from "../../wire/format.js";
import { inOurWords, nodeConfig } from "../node-config.js";
import { printResponse } from "../output.js";
import { counted } from "./snapshot.js";
import { GRANT_WAIT } from "../grant-wait.js";

/** Longest wait for a member that is believed to be lost. */
const ASK_MS = 2_000;

/** `holdfast recover`: one member that is left of a cluster becomes the whole cluster. */
export async function recover(
  context: CliContext,
  options: { readonly config: string; readonly yes?: boolean },
): Promise<number> {
  const config = await nodeConfig(options.config);
  const { Survivor } = await import("../../recovery/recover.js");
  const { storageExit } = await import("../../node/storage-exits.js");
  const survivor = await inOurWords(() =>
    Survivor.open(config).catch((error: unknown) => {
      throw storageExit(config.data, error);
    }),
  );
  let begun = false;
  try {
    const others = await mustBeLost(config, survivor);
    context.say(whatIsLeft(config, survivor, others));
    context.say(GRANT_WAIT);
    await consent(`Continue with ${config.name} as the only member?`, options.yes ?? false);
    await survivor.begin();
    begun = true;
  } finally {
    if (!begun) await survivor.close();
  }
  const next = `start ${config.name}; then add other members, each with an empty data directory and an id that was never used: holdfast members add NAME --id N --grpc HOST:PORT --http HOST:PORT`;
  printResponse(
    context,
    {
      kind: "Recovery",
      node: config.name,
      revision: survivor.revision,
      ...survivor.counts,
      next,
    },
    `${config.name} is now the only member of cluster ${config.cluster.id}. Next: ${next}`,
  );
  return EXIT.ok;
}

/** Throws where another member knows a leader: the cluster lives, and would go on beside this one. */
async function mustBeLost(config: NodeConfig, survivor: Survivor): Promise<string[]> {
  const { tls } = config;
  if (tls !== undefined)
    useTls({ ca: readFileSync(tls.ca), cert: readFileSync(tls.cert), key: readFileSync(tls.key) });
  const known = survivor.others.filter(({ grpcAddress }) => Boolean(grpcAddress));
  const responses = await askEach(
    { endpoints: known.map(({ grpcAddress }) => grpcAddress ?? ""), timeoutMs: ASK_MS },
    "GetStatus",
    {},
  );
  return responses.map((response, i) => {
    const name = `${known[i]?.name ?? ""} (${response.address})`;
    if (!("value" in response)) return `${name}: ${response.error.message}`;
    const { clusterUid, leader, commit } = response.value;
    if (clusterUid !== survivor.clusterUid) return `${name}: belongs to another cluster`;
    if (leader)
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `${name} responds and follows ${leader}: the cluster has a quorum`,
        {
          next: `start ${config.name} as it is`,
        },
      );
    return `${name}: responds, has revision ${commit}, and knows no leader; if its revision is higher than this node's, recover that node instead`;
  });
}

function whatIsLeft(config: NodeConfig, survivor: Survivor, others: readonly string[]): string {
  const { revision, term, writtenMs, counts } = survivor;
  const { sessions, handles, locks, keys } = counts;
  return [
    `${config.name} has cluster ${config.cluster.id} up to revision ${revision} of term ${term}, written ${time(writtenMs)}:`,
    `  ${counted(sessions, handles, locks, keys)}`,
    "Opens, locks and keys that the other members acknowledged after that are lost. Files on the shares are not changed.",
    ...others,
    "The other members are permanently excluded, with their data: make sure that they are stopped.",
  ].join("\n");
}
