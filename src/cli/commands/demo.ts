import { HoldfastError } from "../../wire/errors.js";
import { makeContext, type CliContext } from "../context.js";
import { Claims } from "../demo/claims.js";
import { DemoCluster } from "../demo/cluster.js";
import { playKeyStory } from "../demo/key-story.js";
import { playStory, type Pause } from "../demo/story.js";
import { EXIT } from "../exit-codes.js";
import { duration } from "../../wire/format.js";
import { renderTable } from "../output.js";
import { failovers } from "./failovers.js";

/** `holdfast demo`: a failover story on real files and processes. Non-zero when any claim in it is false. */
export async function demo(context: CliContext): Promise<number> {
  const claims = new Claims((line) => context.out(line));
  claims.tell("starting three nodes in a temporary directory");
  const cluster = await DemoCluster.start(context);
  const interrupted = () => void cluster.destroy().finally(() => process.exit(130));
  process.once("SIGINT", interrupted);
  try {
    let pauses: Pause[] = [];
    try {
      pauses = await playStory(cluster, claims);
      await playKeyStory(cluster.endpoints, claims);
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      claims.check("the demonstration runs to its end", false, `${error.codeName}: ${error.message}`);
    }
    context.out("\nAs the client saw it:");
    context.out(
      renderTable<Pause>(
        [
          { title: "KILLED", show: (row) => row.killed },
          { title: "ROLE", show: (row) => row.role },
          { title: "PAUSE", right: true, show: (row) => duration(row.pauseMs) },
          { title: "OWNER THEN", show: (row) => row.owner },
          { title: "EPOCH", right: true, show: (row) => row.epoch },
        ],
        pauses,
        false,
      ),
    );
    context.out("\nAs the cluster recorded it (holdfast failovers):");
    await failovers(makeContext({ endpoints: cluster.endpoints.join(",") }));
  } finally {
    process.removeListener("SIGINT", interrupted);
    await cluster.destroy();
  }
  context.out(`\n${claims.total - claims.failures} of ${claims.total} claims true`);
  return claims.failures === 0 && claims.total > 0 ? EXIT.ok : EXIT.failure;
}
