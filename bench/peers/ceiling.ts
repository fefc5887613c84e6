import type { Lab } from "../../test/lab/lab.js";
import { holdfastAt } from "../files/in-lab.js";
import type { SmbPlace } from "../files/windows-client.js";
import { inTurn, type Report, Results } from "../results.js";
import { bounded } from "./waiting.js";
import { rateOf, startWorkers } from "./workers.js";

const CLIENTS = 30;
const FILES_EACH = 10;
const STEP = "open, close";
const SECONDS = 2;

/** The most persistent opens and closes that three nodes do, beside the durable ones of one Samba server. */
export async function ceiling(lab: Lab, samba: SmbPlace, rounds: number): Promise<Report> {
  const nodes = lab.nodes.map(({ address }) => holdfastAt(address));
  const [theirs, ours] = [
    { name: "one Samba", warmUpSeconds: 1, workers: await startWorkers([samba], CLIENTS) },
    { name: "Holdfast, CA on", warmUpSeconds: 12, workers: await startWorkers(nodes, CLIENTS) },
  ] as const;
  if (!ours.workers.every(({ client }) => client.isPersistent))
    throw new Error("Holdfast offers no persistent handles");
  for (const { workers, warmUpSeconds } of [theirs, ours]) {
    await bounded("files are made", Promise.all(workers.map((worker) => worker.fill(FILES_EACH))));
    await rateOf(workers, STEP, warmUpSeconds);
  }
  const results = new Results();
  for (let round = 0; round < rounds; round++)
    for (const { name, workers } of inTurn([theirs, ours], round))
      results.add(`${CLIENTS} clients: ${STEP}`, name, await rateOf(workers, STEP, SECONDS));
  for (const { client } of [...theirs.workers, ...ours.workers]) client.end();
  const columns = [
    results.median(theirs.name),
    results.median(ours.name),
    results.ratio(ours.name, theirs.name),
  ];
  return { paragraphs: [results.table("files/s", columns)], values: results.values };
}
