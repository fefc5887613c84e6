import { readFileSync } from "node:fs";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeConfig } from "../../node/config.js";
import type { Survivor } from "../../node/recovery/recover.js";
import { useTls } from "../../admin/endpoint.js";
import { askEach } from "../../admin/ask.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { time } from "../../wire/format.js";
import { inOurWords, nodeConfig } from "../node-config.js";
import { printAnswer } from "../output.js";
import { counted } from "./snapshot.js";

/** Longest wait for a member that is believed to be lost. */
const ASK_MS = 2_000;

/** `holdfast recover`: one member that is left of a cluster becomes the whole cluster. */
export async function recover(
  context: CliContext,
  options: { readonly config: string; readonly yes?: boolean },
): Promise<number> {
  const config = await nodeConfig(options.config);
  const { Survivor } = await import("../../node/recovery/recover.js");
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
    await consent(`Go on with ${config.name} alone?`, options.yes ?? false);
    await survivor.begin();
    begun = true;
  } finally {
    if (!begun) await survivor.close();
  }
  const next = `start ${config.name}; then add others, each with an empty data folder and a number that was never used: holdfast members add NAME --id N --grpc HOST:PORT --http HOST:PORT`;
  printAnswer(
    context,
    {
      kind: "Recovery",
      node: config.name,
      revision: survivor.revision,
      ...survivor.counts,
      next,
    },
    `${config.name} is cluster ${config.cluster.id} now. Next: ${next}`,
  );
  return EXIT.ok;
}

/** Throws where another member knows a leader: the cluster lives, and would go on beside this one. */
async function mustBeLost(config: NodeConfig, survivor: Survivor): Promise<string[]> {
  const { tls } = config;
  if (tls !== undefined)
    useTls({ ca: readFileSync(tls.ca), cert: readFileSync(tls.cert), key: readFileSync(tls.key) });
  const known = survivor.others.filter(({ grpcAddress }) => Boolean(grpcAddress));
  const answers = await askEach(
    { endpoints: known.map(({ grpcAddress }) => grpcAddress ?? ""), timeoutMs: ASK_MS },
    "GetStatus",
    {},
  );
  return answers.map((answer, i) => {
    const name = `${known[i]?.name ?? ""} (${answer.address})`;
    if (!("value" in answer)) return `${name}: ${answer.error.message}`;
    const { clusterUid, leader, commit } = answer.value;
    if (clusterUid !== survivor.clusterUid) return `${name}: belongs to another cluster`;
    if (leader)
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `${name} answers and follows ${leader}: the cluster lives`,
        {
          next: `start ${config.name} as it is`,
        },
      );
    return `${name}: answers, has revision ${commit}, and knows no leader; if it has more than this one, recover that one instead`;
  });
}

function whatIsLeft(config: NodeConfig, survivor: Survivor, others: readonly string[]): string {
  const { revision, term, writtenMs, counts } = survivor;
  const { sessions, handles, locks, keys } = counts;
  return [
    `${config.name} has cluster ${config.cluster.id} up to revision ${revision} of term ${term}, written ${time(writtenMs)}:`,
    `  ${counted(sessions, handles, locks, keys)}`,
    "What the others answered after that is missing here: opens, locks and keys. Files are as they were left on the shares.",
    ...others,
    "They are shut out for good, with the data that they have: make sure that they are off.",
  ].join("\n");
}
