/** This build beside the last release, in turns: what got slower. Environment: ROUNDS (5), RELEASE (a commit). */
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LATEST_RELEASE, releaseProgram } from "../test/upgrade/release-program.js";
import { comparison, Rounds, type Series } from "./files/figures.js";
import { smbclient } from "./files/samba.js";
import { FILE_BYTES, type Step, stepOn, STEPS } from "./files/windows.js";
import { type HoldfastCluster, startHoldfast } from "./holdfast-cluster.js";
import { publish, table } from "./markdown.js";
import { usersFile } from "./users.js";

const FILES = 150;
const MEGABYTES = 200;
const SHARES = { "CA on": "demo", "CA off": "office" };

const release = process.env["RELEASE"] || LATEST_RELEASE;
const program = releaseProgram(release);
const rounds = new Rounds(Number(process.env["ROUNDS"] || 5));
const directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
const clusters: HoldfastCluster[] = [];
try {
  const users = await usersFile(directory);
  clusters.push(await startHoldfast(join(directory, "old"), null, users, [], program));
  clusters.push(await startHoldfast(join(directory, "new"), null, users));
  const pairs = [...scriptedClient(), ...withSmbclient()];
  await rounds.warmUp(pairs.flat());
  await rounds.inTurns(pairs.flat());
  const rows = pairs.map(([before, now]) => comparison(before.work, before, now));
  publish("release", [[`Rounds: ${rounds.count}.`], table(["work", release, "this build", "ratio"], rows)]);
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(directory, { recursive: true, force: true });
}

function atBoth(
  work: string,
  amount: number,
  unit: Series["unit"],
  run: (cluster: HoldfastCluster) => Series["run"],
) {
  const at = (index: number, name: string) =>
    rounds.add(name, work, amount, unit, run(clusters[index] as HoldfastCluster));
  return [at(0, release), at(1, "this build")] as const;
}

function scriptedClient() {
  return Object.entries(SHARES).flatMap(([mode, share]) =>
    (Object.keys(STEPS) as Step[]).map((step) =>
      atBoth(`${mode}: ${step}`, FILES, "files", (cluster) => stepOn(cluster.smb(0, share), step, FILES)),
    ),
  );
}

function withSmbclient() {
  const [small, large] = [join(directory, "small"), join(directory, "large")];
  mkdirSync(small);
  for (let i = 0; i < FILES; i++) writeFileSync(join(small, `file-${i}`), randomBytes(FILE_BYTES));
  writeFileSync(large, randomBytes(MEGABYTES * 1_000_000));
  const both = (work: string, amount: number, unit: Series["unit"], commands: (round: number) => string) =>
    atBoth(
      `CA on: smbclient ${work}`,
      amount,
      unit,
      (cluster) => (round) => smbclient("/dev/null", cluster.smb(0), "sign", commands(round)),
    );
  return [
    both(
      "mput of 4 KB files",
      FILES,
      "files",
      (round) => `prompt OFF; lcd ${small}; mkdir ${round}; cd ${round}; mput *`,
    ),
    both(`put ${MEGABYTES} MB`, MEGABYTES, "MB", () => `put ${large} large`),
    both(`get ${MEGABYTES} MB`, MEGABYTES, "MB", () => "get large /dev/null"),
  ];
}
