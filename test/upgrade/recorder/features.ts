import assert from "node:assert/strict";
import { Tx } from "../../../src/state/tx.js";
import { type Feature, supports } from "../../../src/state/versions.js";
import { assertReplays } from "../logs.js";
import type { LoggedRun } from "../recorded.js";

/** Those of the cluster versions from 14 on that a command asks for. */
const FEATURES: readonly Feature[] = [
  "locksByName",
  "operationDetails",
  "storedRejections",
  "attributesByPath",
  "renamesAsOpens",
  "jointRecalls",
  "keyLifetimes",
  "sharedCertificates",
  "registeredLeases",
  "passingKeys",
  "offeredKeys",
  "keyEntries",
  "groundsToPassOn",
  "grantWaits",
  "datedTokens",
  "groupNames",
  "removedUsers",
  "outages",
  "claimNames",
];

/** The features up to that cluster version which a program could forget, and still replay these logs. */
export function featuresNotIn(runs: readonly LoggedRun[], level: number): Feature[] {
  const prototype = Tx.prototype as { has: (this: Tx, feature: Feature) => boolean };
  const { has } = prototype;
  return FEATURES.filter((feature) => supports({ level }, feature)).filter((forgotten) => {
    prototype.has = function (feature) {
      return feature !== forgotten && has.call(this, feature);
    };
    try {
      runs.forEach(assertReplays);
      return true;
    } catch (error) {
      if (error instanceof assert.AssertionError) return false;
      throw error;
    } finally {
      prototype.has = has;
    }
  });
}
