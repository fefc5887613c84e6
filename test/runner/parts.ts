/** CI has no time for the whole slow tier. It runs the jobs that every part has, and those of one part. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import type { Job } from "./plan.js";
import { queueSeconds } from "./queue.js";
import { type Durations, keyOf } from "./times.js";

/** With this many, the jobs that every run has take most of the time of `.ci/run`. */
export const PARTS = 7;

/** The jobs that only the file server needs. A name stands for that job and for those below it. */
export const FILE_SERVER = [
  ...["acl", "auth", "filenode", "protocols", "torture", "vfs", "bench/budget", "node/shares"],
  ...["node/pending-operation", "node/virtual-ip-handover"],
  ...["backup", "files-as-operator", "import-modes", "mode-text"].map((name) => `cli/${name}`),
  ...["ceph-host", "nfs-rule", "own-directory", "vrrp-rules"].map((name) => `deploy/${name}`),
  ...[
    ...["caching-mounts", "check", "default-acl", "failover", "files", "flight-recorder", "missing-share"],
    ...["nfs-delegations", "odd-requests", "paused-owner", "printed-names", "rolling-protection"],
    ...["share-identity", "shares", "smbclient", "users", "webdav"],
  ].map((name) => `integration/${name}`),
];
export const LABS = ["shared-storage", "kernel", "chaos", "deploy/chart/on-api-server"];
export const LONG_SIMULATIONS = [
  ...["cached-writes", "cluster", "fences", "rocksdb", "solo-scenes"].map((name) => `simulation/${name}`),
  ...["explore", "mutants/planted"],
];

export const isNamedBy = (job: Job, name: string) => `${job.name}/`.startsWith(`${name}/`);

/** Whether only one part has the job. */
export const isDivided = (job: Job) =>
  job.tier === "slow" && [...FILE_SERVER, ...LABS, ...LONG_SIMULATIONS].some((name) => isNamedBy(job, name));

/** A number from 0 to `count` - 1 that depends on the text alone. */
const indexBy = (text: string, count: number) =>
  createHash("sha256").update(text).digest().readUInt32BE() % count;

/**
 * The jobs of each of `count` parts. The longest job comes first, and goes to the part that then ends soonest. A job that was never
 * timed is placed last and by its name, so that a new test moves no other job.
 */
export function partsOf(jobs: readonly Job[], durations: Durations, count: number): Job[][] {
  const secondsOf = (job: Job) => durations[keyOf(job)] ?? 0;
  const parts = Array.from({ length: count }, () => jobs.filter((job) => !isDivided(job)));
  // A simulation that hides behind other jobs adds nothing to the time. It goes where its stage has the least.
  const cost = (part: readonly Job[], job: Job) =>
    queueSeconds([...part, job], secondsOf) +
    part.reduce((total, each) => total + (each.stage === job.stage ? secondsOf(each) : 0), 0) / 1000;
  for (const job of jobs.filter(isDivided).sort((a, b) => secondsOf(b) - secondsOf(a))) {
    const costs = parts.map((part) => cost(part, job));
    parts[secondsOf(job) > 0 ? costs.indexOf(Math.min(...costs)) : indexBy(job.name, count)]?.push(job);
  }
  return parts;
}

/** Part `number` of `count`, from 1. */
export interface Part {
  readonly number: number;
  readonly count: number;
}

/** PART has a value that names no part. */
export class UnknownPart extends Error {}

/**
 * The part that PART names, or null for all. That of a commit follows from its `src`, so a commit that changes only tests or pages
 * has the part of its parent, and meets the test that was red there.
 */
export function partNamed(text: string, checkout: string): Part | null {
  if (text === "" || text === "all") return null;
  if (text === "commit") {
    const git = spawnSync("git", ["rev-parse", "HEAD:./src"], { cwd: checkout, encoding: "utf8" });
    return { number: git.status === 0 ? 1 + indexBy(git.stdout.trim(), PARTS) : 1, count: PARTS };
  }
  const [number = 0, count = 0] = /^(\d\d?)\/(\d\d?)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number < 1 || number > count)
    throw new UnknownPart(
      `PART=${text} is no part. Next: give one of 1/${PARTS} to ${PARTS}/${PARTS}, commit or all`,
    );
  return { number, count };
}

/** Says what a part leaves out, and how to run that. .ci/run repeats these lines. */
export function partLines(parts: readonly (readonly Job[])[], { number, count }: Part): string[] {
  const others = parts.flatMap((jobs, i) => {
    const names = jobs.filter(isDivided).map(({ name }) => name);
    return i + 1 === number || names.length === 0
      ? []
      : [`PART ${i + 1}/${count} was left out: ${names.sort().join(", ")}`];
  });
  return [
    ...others,
    `PART ${number}/${count} has run. Run another with PART=k/${count} .ci/run, and all with PART=all .ci/run`,
  ];
}
