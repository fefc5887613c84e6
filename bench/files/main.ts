/**
 * `make bench-files`: a large file and a folder of small ones, put and fetched by the command line as people do it, beside one
 * plain stream of grpc-js and, where it is installed, Samba. All take turns, round by round. Environment: MEGABYTES (1000), FILES
 * (10000), ENTRIES (sizes of listed folders: 10000,100000), ROUNDS (3), ONLY (large, folder, smb or listing), PROFILE (folder for
 * processor profiles of nodes and clients), JSON (file), MARKDOWN
 * (document whose table between the markers is rewritten).
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { startHoldfast } from "../holdfast-cluster.js";
import { Child, waitFor } from "../processes.js";
import { machine } from "../report.js";
import { against, type Claim, cpuPerGb, eachMs, print, type Series, writeMarkdown } from "./figures.js";
import { listings } from "./listings.js";
import { opensAndCloses } from "./opens.js";
import { type Run, run } from "./run.js";
import { hashPassword, ntHash } from "../../src/auth/users/passwords.js";
import { withAccount } from "../../src/auth/users/users-file.js";
import { PASSWORD, type Samba, signedClient, startSamba } from "./samba.js";

const megabytes = Number(process.env["MEGABYTES"] || 1_000);
const files = Number(process.env["FILES"] || 10_000);
const entries = (process.env["ENTRIES"] || "10000,100000").split(",").map(Number);
const rounds = Number(process.env["ROUNDS"] || 3);
const only = process.env["ONLY"] || "";
const profile = process.env["PROFILE"] ? resolve(process.env["PROFILE"]) : null;
if (profile !== null) mkdirSync(profile, { recursive: true });

const FOLDERS = 10;
const FILE_BYTES = 4_096;
const OPENS = 1_000;
/** Create and close of a persistent handle at Samba 4.25, which has them on one node. */
const SAMBA_PERSISTENT_MS = 6.4;
const holdfast = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const plainStream = fileURLToPath(new URL("./plain-stream.js", import.meta.url));

const folder = mkdtempSync(join(tmpdir(), "holdfast-files-"));
const where = machine();
const series: Series[] = [];
const claims: Claim[] = [];
const cluster = await startHoldfast(join(folder, "holdfast"), profile, await usersFile());
const samba = await startSamba(join(folder, "samba"));
if (samba === null) console.log("Samba is not measured: it is not installed, or this user may not start it");
try {
  if (only === "" || only === "large") await largeFile(samba);
  if (only === "" || only === "folder") await smallFiles(samba);
  if (samba !== null && (only === "" || only === "smb")) await overSmb(samba);
  if (only === "" || only === "listing")
    claims.push(...(await listings({ counts: entries, cluster, cli, add, inTurns })));
  print(series, claims, where);
  if (process.env["JSON"])
    writeFileSync(process.env["JSON"], `${JSON.stringify({ machine: where, series, claims }, null, 2)}\n`);
  if (process.env["MARKDOWN"]) writeMarkdown(process.env["MARKDOWN"], "files", claims, where);
} finally {
  await samba?.stop();
  await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
}

/** With one user, who may come over SMB. */
async function usersFile(): Promise<string> {
  const file = join(folder, "users");
  const account = {
    name: "bench",
    ntHash: ntHash(PASSWORD),
    password: await hashPassword(PASSWORD, randomBytes(16)),
  };
  writeFileSync(file, withAccount("", account), { mode: 0o600 });
  return file;
}

/** One command of the command line. */
function cli(...args: string[]) {
  const profiling = profile === null ? [] : ["--cpu-prof", `--cpu-prof-dir=${profile}`];
  return run(process.execPath, [...profiling, holdfast, "--endpoints", cluster.addresses.join(","), ...args]);
}

function add(
  target: string,
  work: string,
  amount: number,
  unit: Series["unit"],
  once: Series["run"],
): Series {
  const one: Series = { target, work, amount, unit, run: once, runs: [] };
  series.push(one);
  return one;
}

async function inTurns(taking: readonly (Series | null)[]): Promise<void> {
  for (let round = 0; round < rounds; round++)
    for (const one of taking) {
      if (one === null) continue;
      // What the one before has left in the cache would be written in the time of this one.
      execFileSync("sync");
      const took = await one.run(round);
      one.runs.push(took);
      // Shows that it goes on, and is left when somebody breaks it off.
      console.log(
        `${one.target}, ${one.work}: ${took.seconds.toFixed(1)} s, ${took.cpuSeconds.toFixed(2)} s of processor time`,
      );
    }
}

async function largeFile(beside: Samba | null): Promise<void> {
  const server = new Child("plain stream", process.execPath, [plainStream, "server"]);
  const port = await waitFor("the plain stream", [server], 10_000, async () => server.tail.trim() || null);
  const local = join(folder, "large");
  const back = join(folder, "back");
  writeLarge(local);
  const bytes = String(megabytes * 1_000_000);
  const plain = (way: string) => run(process.execPath, [plainStream, way, port, bytes]);
  const size = `${megabytes} MB`;
  const up = add("plain grpc-js stream", `send ${size}`, megabytes, "MB", () => plain("up"));
  const put = add("holdfast", `put ${size}`, megabytes, "MB", () =>
    cli("files", "put", local, "demo:/large"),
  );
  const smbPut =
    beside && add("Samba", `put ${size}`, megabytes, "MB", () => beside.client(`put ${local} large`));
  const down = add("plain grpc-js stream", `fetch ${size}`, megabytes, "MB", () => plain("down"));
  // The memory of the file before is free then: else whoever fetches pays for memory that a virtual machine has to ask for.
  const anew = (fetch: () => Promise<Run>) => () => {
    rmSync(back, { force: true });
    return fetch();
  };
  const fetching = anew(() => cli("files", "get", "demo:/large", back));
  const get = add("holdfast", `get ${size}`, megabytes, "MB", fetching);
  const smbGet =
    beside &&
    add(
      "Samba",
      `get ${size}`,
      megabytes,
      "MB",
      anew(() => beside.client(`get large ${back}`)),
    );
  try {
    await inTurns([up, put, smbPut, down, get, smbGet]);
  } finally {
    await server.stop();
  }
  claims.push(
    against("put of a large file against a plain stream", put, up, 0.7),
    against("get of a large file against a plain stream", get, down, 0.7),
    cpuPerGb("client's processor seconds to put a gigabyte", put, 2),
    cpuPerGb("client's processor seconds to get a gigabyte", get, 2),
  );
}

/** Chance, a piece of it over and over: no zeros that a file system or a client might leave out. */
function writeLarge(path: string): void {
  const piece = randomBytes(1_000_000);
  const file = openSync(path, "w");
  for (let written = 0; written < megabytes; written++) writeSync(file, piece);
  closeSync(file);
}

function writeSmall(local: string): void {
  for (let i = 0; i < files; i++) {
    const into = join(local, `folder-${i % FOLDERS}`);
    if (i < FOLDERS) mkdirSync(into, { recursive: true });
    writeFileSync(join(into, `file-${i}`), randomBytes(FILE_BYTES));
  }
}

async function smallFiles(beside: Samba | null): Promise<void> {
  const local = join(folder, "small");
  writeSmall(local);
  const back = (who: string, round: number) => {
    const into = join(folder, `${who}-${round}`);
    mkdirSync(into);
    return into;
  };
  const what = `${files} files of 4 KB`;
  const put = add("holdfast", `put -r ${what}`, files, "files", (round) =>
    cli("files", "put", "-r", local, `demo:/small-${round}`),
  );
  const get = add("holdfast", `get -r ${what}`, files, "files", (round) =>
    cli("files", "get", "-r", `demo:/small-${round}`, back("holdfast-back", round)),
  );
  const smbPut =
    beside &&
    add("Samba", `mput ${what}`, files, "files", (round) =>
      beside.client(`prompt OFF; recurse ON; lcd ${local}; mkdir small-${round}; cd small-${round}; mput *`),
    );
  const smbGet =
    beside &&
    add("Samba", `mget ${what}`, files, "files", (round) =>
      beside.client(`prompt OFF; recurse ON; lcd ${back("samba-back", round)}; cd small-${round}; mget *`),
    );
  await inTurns([put, smbPut, get, smbGet]);
  if (smbPut) claims.push(against("small files put against Samba", put, smbPut, 1));
  if (smbGet) claims.push(against("small files fetched against Samba", get, smbGet, 1));
}

/** The same client, signing alike, at a node and at Samba. */
async function overSmb(samba: Samba): Promise<void> {
  const large = join(folder, "large-smb");
  const small = join(folder, "small-smb");
  writeLarge(large);
  writeSmall(small);
  const holdfastClient = signedClient(samba.config, cluster.smbPort, "demo", `bench%${PASSWORD}`);
  const each = (work: string, amount: number, unit: Series["unit"], commands: (round: number) => string) =>
    [
      add("holdfast over SMB", work, amount, unit, (round) => holdfastClient(commands(round))),
      add("Samba", `${work}, signed`, amount, unit, (round) => samba.signed(commands(round))),
    ] as const;
  const put = each(`put ${megabytes} MB`, megabytes, "MB", () => `put ${large} smb-large`);
  const get = each(`get ${megabytes} MB`, megabytes, "MB", () => "get smb-large /dev/null");
  const mput = each(
    `mput ${files} files of 4 KB`,
    files,
    "files",
    (round) => `prompt OFF; recurse ON; lcd ${small}; mkdir smb-${round}; cd smb-${round}; mput *`,
  );
  const opens = `open and close ${OPENS} files that outlive their connection`;
  const own = { port: cluster.smbPort, share: "demo", user: "bench", password: PASSWORD };
  const open = add("holdfast over SMB", opens, OPENS, "files", () => opensAndCloses(own, OPENS));
  const sambaOpen = add("Samba", opens, OPENS, "files", () => opensAndCloses(samba.durable, OPENS));
  await inTurns([...put, ...get]);
  // Not counted: a server runs for weeks, and its compiler takes seconds.
  for (const one of [...mput, open, sambaOpen]) await one.run(rounds);
  await inTurns([...mput, open, sambaOpen]);
  claims.push(
    against("put over SMB against Samba", ...put, 0.6),
    against("get over SMB against Samba", ...get, 0.6),
    against("small files put over SMB against Samba", ...mput, 1),
    eachMs("ms to open and close a file that outlives its node, over SMB", open, SAMBA_PERSISTENT_MS),
  );
}
