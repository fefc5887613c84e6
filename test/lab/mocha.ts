import { Lab, type LabOptions, missing } from "./lab.js";
import { WITHIN_MS } from "./processes.js";

const START_WITHIN_MS = 3 * WITHIN_MS;

/**
 * One lab for the enclosing `describe`, which is skipped with a reason where the lab cannot run. A failed test prints the
 * nodes' logs. With LAB_KEEP=1 the lab's directory stays. `programs`: what the tests need besides, with Debian's packages.
 */
export function useLab(options: LabOptions, programs: Record<string, string> = {}): () => Lab {
  let lab: Lab | undefined;
  before(async function () {
    const why = missing(options, programs);
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    this.timeout(START_WITHIN_MS);
    lab = await Lab.start(options);
  });
  afterEach(function () {
    if (this.currentTest?.state === "failed") console.log(lab?.logs());
  });
  after(async function () {
    this.timeout(START_WITHIN_MS);
    const keep = process.env["LAB_KEEP"] === "1";
    if (keep && lab !== undefined) console.log(`      kept: ${lab.directory}`);
    await lab?.close(keep);
  });
  return () => {
    if (lab === undefined) throw new Error("the lab has not started");
    return lab;
  };
}
