/**
 * `make bench-webdav`: a large file sent and fetched by curl, and a directory listed, from Holdfast and from Apache's mod_dav in turns.
 * Environment: MEGABYTES (500), ENTRIES (10000), ROUNDS (3), PROFILE (directory for CPU profiles of the nodes).
 */
import { randomBytes } from "node:crypto";
import {
  chmodSync,
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  rmSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { comparison, type Series } from "../files/figures.js";
import { run } from "../files/run.js";
import { startHoldfast } from "../holdfast-cluster.js";
import { figure, publish, table } from "../markdown.js";
import { PASSWORD, USER, usersFile } from "../users.js";
import { startApache } from "./apache.js";

const megabytes = Number(process.env["MEGABYTES"] || 500);
const entries = Number(process.env["ENTRIES"] || 10_000);
const rounds = Number(process.env["ROUNDS"] || 3);
const profile = process.env["PROFILE"] ? resolve(process.env["PROFILE"]) : null;
if (profile !== null) mkdirSync(profile, { recursive: true });

const directory = mkdtempSync(join(tmpdir(), "holdfast-webdav-"));
// Apache's user has to get to its part.
chmodSync(directory, 0o711);
const users = await usersFile(directory);
const apache = await startApache(join(directory, "apache"));
const holdfast = await startHoldfast(join(directory, "holdfast"), profile, users);
const large = join(directory, "large");

try {
  if (apache === null) throw new Error("Apache is not installed (Debian: apt-get install apache2-bin)");
  writeLarge();
  for (const share of [apache.share, join(directory, "holdfast", "share")]) {
    mkdirSync(join(share, "many"));
    for (let i = 0; i < entries; i++) writeFileSync(join(share, "many", `file-${i}`), "");
  }
  const mine = [`http://${holdfast.webdav}/demo`, "--user", `${USER}:${PASSWORD}`] as const;
  const theirs = [apache.url] as const;
  const size = `${megabytes} MB`;
  const series = (work: string, amount: number, unit: Series["unit"], of: (url: string) => string[]) =>
    (
      [
        ["Holdfast", mine],
        ["mod_dav", theirs],
      ] as const
    ).map(
      ([target, [url, ...login]]): Series => ({
        target,
        work,
        amount,
        unit,
        run: () => run("curl", ["--silent", "--fail", "--output", "/dev/null", ...login, ...of(url)]),
        runs: [],
      }),
    );
  const all = [
    series(`PUT ${size}`, megabytes, "MB", (url) => ["--upload-file", large, `${url}/large`]),
    series(`GET ${size}`, megabytes, "MB", (url) => [`${url}/large`]),
    series(`PROPFIND ${entries} entries`, entries, "entries", (url) => [
      "--request",
      "PROPFIND",
      "--header",
      "Depth: 1",
      `${url}/many/`,
    ]),
  ];
  const before = holdfast.leader.memoryMb("VmHWM");
  for (let round = 0; round < rounds; round++)
    for (const one of all.flat()) {
      const took = await one.run(round);
      one.runs.push(took);
      console.log(`${one.target}, ${one.work}: ${took.seconds.toFixed(2)} s`);
    }
  const grownMb = holdfast.leader.memoryMb("VmHWM") - before;
  const rows = all.map((pair) => {
    const [ours, other] = pair as [Series, Series];
    return comparison(ours.work, other, ours);
  });
  publish("webdav", [
    [`Rounds: ${rounds}.`],
    table(["work", "mod_dav", "Holdfast", "ratio"], rows),
    [`The node's peak memory grew by ${figure(grownMb, "MB")}.`],
  ]);
} finally {
  await apache?.stop();
  await holdfast.stop();
  rmSync(directory, { recursive: true, force: true });
}

/** Chance, a piece of it over and over: no zeros that a file system might leave out. */
function writeLarge(): void {
  const piece = randomBytes(1_000_000);
  const file = openSync(large, "w");
  for (let written = 0; written < megabytes; written++) writeSync(file, piece);
  closeSync(file);
}
