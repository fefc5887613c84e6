import assert from "node:assert/strict";
import { DEB_PROGRAMS } from "../package/deb.js";
import { Deployment, type DeploymentOptions } from "./deployment.js";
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

/** The same for a deployment, on which nothing is mounted yet. Its tests are steps: after one has failed, the rest fail at once. */
export function useDeployment(
  options: DeploymentOptions,
  programs: Record<string, string> = {},
): () => Deployment {
  let site: Deployment | undefined;
  let hasFailed = false;
  before(async function () {
    const why = missing(
      { storage: options.storage, virtualIp: true },
      { systemctl: "systemd", ...DEB_PROGRAMS, ...programs },
    );
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    this.timeout(START_WITHIN_MS);
    site = await Deployment.create(options);
  });
  beforeEach(() => assert.ok(!hasFailed, "an earlier step has failed"));
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    hasFailed = true;
    await site?.printLogs();
  });
  after(async function () {
    this.timeout(START_WITHIN_MS);
    await site?.close();
  });
  return () => site ?? assert.fail("the deployment has not started");
}
