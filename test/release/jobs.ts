/** The jobs that a release runs beside `.ci/run`. */
import { isDivided, isNamedBy, FILE_SERVER } from "../runner/parts.js";
import { type Job, jobsOf } from "../runner/plan.js";

/** Code that only some labs run. A change anywhere else concerns all labs. */
const SIDES = [
  {
    code: [
      ...["acl", "auth", "filenode", "modes", "vfs"].map((name) => `src/${name}/`),
      ...["nfs", "smb", "webdav"].map((name) => `src/protocols/${name}/`),
    ],
    isNotRunBy: (job: Job) =>
      ["lab", "cli/run", "coordinator", "deploy/chart", "integration/helm-chart"].some((name) =>
        isNamedBy(job, name),
      ),
  },
  {
    code: ["src/cli/run/", "src/client/keys/", "src/coordinator/key-service/", "deploy/helm/"],
    isNotRunBy: (job: Job) =>
      [...FILE_SERVER, "kernel", "shared-storage"].some((name) => isNamedBy(job, name)) &&
      !isNamedBy(job, "shared-storage/programs"),
  },
];

/** These only try more seeds, or test the tests. */
const SEARCHES = ["simulation", "mutants"];

function concerns(job: Job, path: string): boolean {
  if (path.startsWith("test/")) return job.files.some((file) => path === `test/${file}.test.ts`);
  return !SIDES.some(({ code, isNotRunBy }) => code.some((each) => path.startsWith(each)) && isNotRunBy(job));
}

/**
 * The jobs of all parts of CI, and the scenarios that only the soak has, as far as the changes concern them. `withScenarios` are the
 * files of other tiers that have such scenarios, and `changed` the paths of the product and the tests that differ from the last release.
 */
export function releaseJobs(
  all: readonly Job[],
  withScenarios: readonly string[],
  changed: readonly string[],
): Job[] {
  const labs = jobsOf("soak", all, withScenarios).filter(
    (job) =>
      job.files.length > 0 && !SEARCHES.includes(job.area) && changed.some((path) => concerns(job, path)),
  );
  return [...all.filter(isDivided), ...labs];
}

/** The value of ONLY that selects just these jobs of one tier. A slow file and a soak file can give their jobs the same name. */
export const onlyFor = (jobs: readonly Job[]): string =>
  jobs.flatMap(({ name, files }) => (files.length > 0 ? files : name)).join(",");
