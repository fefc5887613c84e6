/**
 * `make bench-files`: Holdfast beside Samba, a plain grpc-js stream and `cp`. All take turns, round by round. Environment: ONLY (parts,
 * comma-separated: large, folder, smb, windows, acls, listing, kernel), ROUNDS (3), MEGABYTES (500), FILES (2000 in folder and smb,
 * 300 in windows and kernel), ENTRIES (sizes of listed directories: 20000), PROFILE (directory for CPU profiles of nodes and clients),
 * JSON (file for every run).
 */
import { randomBytes } from "node:crypto";
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type HoldfastCluster, startHoldfast } from "../holdfast-cluster.js";
import { figure, publish, table } from "../markdown.js";
import { Child, waitFor } from "../processes.js";
import { machine } from "../report.js";
import { usersFile } from "../users.js";
import { ACL_HEAD, ACL_SHARES, aclRows } from "./acls.js";
import { clientCost, comparison, Rounds, type Series } from "./figures.js";
import { kernelRows } from "./in-lab.js";
import { listings, writeEmptyFiles } from "./listings.js";
import { type Run, run } from "./run.js";
import { type Samba, smbclient, startSamba } from "./samba.js";
import { headFor, windowsRows } from "./windows.js";

const LOOPBACK_PARTS = ["large", "folder", "smb", "windows", "acls", "listing"];
const PARTS = [...LOOPBACK_PARTS, "kernel"];

const megabytes = Number(process.env["MEGABYTES"] || 500);
const filesOr = (usual: number) => Number(process.env["FILES"] || usual);
const files = filesOr(2_000);
const entries = (process.env["ENTRIES"] || "20000").split(",").map(Number);
const rounds = new Rounds(Number(process.env["ROUNDS"] || 3));
const parts = new Set(process.env["ONLY"] ? process.env["ONLY"].split(",") : PARTS);
for (const part of parts)
  if (!PARTS.includes(part)) throw new Error(`ONLY=${part}: choose among ${PARTS.join(", ")}`);
const profile = process.env["PROFILE"] ? resolve(process.env["PROFILE"]) : null;
if (profile !== null) mkdirSync(profile, { recursive: true });

const DIRECTORIES = 10;
const FILE_BYTES = 4_096;
const holdfast = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const plainStream = fileURLToPath(new URL("./plain-stream.js", import.meta.url));

const where = machine();
let dir: string;
let cluster: HoldfastCluster;
if (LOOPBACK_PARTS.some((part) => parts.has(part))) await onLoopback();
// Last, because this process stays in the network of a lab.
const onMounts = parts.has("kernel") ? await kernelRows(rounds, filesOr(300)) : null;
if (onMounts !== null) report("kernel", table(headFor(filesOr(300)), onMounts));
if (process.env["JSON"])
  writeFileSync(
    process.env["JSON"],
    `${JSON.stringify({ machine: where, series: rounds.series }, null, 2)}\n`,
  );

function report(part: string, ...tables: string[][]): void {
  publish(part, [[`Rounds: ${rounds.count}.`], ...tables]);
}

async function onLoopback(): Promise<void> {
  dir = mkdtempSync(join(tmpdir(), "holdfast-files-"));
  cluster = await startHoldfast(
    join(dir, "holdfast"),
    profile,
    await usersFile(dir),
    parts.has("acls") ? ACL_SHARES : [],
  );
  let samba: Samba | null = null;
  try {
    samba = await startSamba(join(dir, "samba"));
    if (samba === null)
      console.log("Samba is not measured: it is not installed, or this user may not start it");
    if (parts.has("large")) await largeFile();
    if (samba !== null && parts.has("folder")) await smallFiles(samba);
    if (samba !== null && parts.has("smb")) await overSmb(samba);
    if (samba !== null && parts.has("windows")) {
      const targets = [samba.durable, cluster.smb(0), cluster.smb(0, "office")] as const;
      report("windows", table(headFor(filesOr(300)), await windowsRows(rounds, targets, filesOr(300))));
    }
    if (parts.has("acls")) report("acls", table(ACL_HEAD, await aclRows(cluster, rounds.count)));
    if (parts.has("listing"))
      report(
        "listing",
        table(["work", "measured"], await listings({ counts: entries, cluster, cli, rounds })),
      );
  } finally {
    await samba?.stop();
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  }
}

/** One command of the command line. */
function cli(...args: string[]) {
  const profiling = profile === null ? [] : ["--cpu-prof", `--cpu-prof-dir=${profile}`];
  return run(process.execPath, [...profiling, holdfast, "--endpoints", cluster.addresses.join(","), ...args]);
}

async function largeFile(): Promise<void> {
  const server = new Child("plain stream", process.execPath, [plainStream, "server"]);
  const port = await waitFor("the plain stream", [server], 10_000, async () => server.tail.trim() || null);
  const local = join(dir, "large");
  const back = join(dir, "back");
  writeLarge(local);
  const add = (target: string, work: string, once: () => Promise<Run>) =>
    rounds.add(target, `${work} ${megabytes} MB`, megabytes, "MB", () => {
      // Frees the memory of the last copy: a virtual machine pays for memory that it has to ask its host for.
      rmSync(back, { force: true });
      return once();
    });
  const plain = (way: string) =>
    run(process.execPath, [plainStream, way, port, String(megabytes * 1_000_000)]);
  const up = add("plain grpc-js stream", "send", () => plain("up"));
  const copy = add("cp and sync", "copy", () =>
    run("sh", ["-c", 'cp --reflink=never "$0" "$1" && sync "$1"', local, back]),
  );
  const put = add("holdfast", "put", () => cli("files", "put", local, "demo:/large"));
  const down = add("plain grpc-js stream", "fetch", () => plain("down"));
  const get = add("holdfast", "get", () => cli("files", "get", "demo:/large", back));
  try {
    await rounds.inTurns([up, copy, put, down, get]);
  } finally {
    await server.stop();
  }
  report(
    "large",
    table(
      [`${figure(megabytes)} MB`, "the other", "Holdfast", "ratio"],
      [
        comparison("`files put` beside a plain stream", up, put),
        comparison("`files put` beside `cp` and `sync`", copy, put),
        comparison("`files get` beside a plain stream", down, get),
        comparison("`files get` beside `cp` and `sync`", copy, get),
      ],
    ),
    table(
      ["client", "CPU time", "peak memory"],
      [clientCost("`files put`", put), clientCost("`files get`", get)],
    ),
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
    const into = join(local, `folder-${i % DIRECTORIES}`);
    if (i < DIRECTORIES) mkdirSync(into, { recursive: true });
    writeFileSync(join(into, `file-${i}`), randomBytes(FILE_BYTES));
  }
}

async function smallFiles(beside: Samba): Promise<void> {
  const local = join(dir, "small");
  writeSmall(local);
  const back = (who: string, round: number) => {
    const into = join(dir, `${who}-${round}`);
    mkdirSync(into);
    return into;
  };
  const what = `${files} files of 4 KB`;
  const put = rounds.add("holdfast", `put -r ${what}`, files, "files", (round) =>
    cli("files", "put", "-r", local, `demo:/small-${round}`),
  );
  const get = rounds.add("holdfast", `get -r ${what}`, files, "files", (round) =>
    cli("files", "get", "-r", `demo:/small-${round}`, back("holdfast-back", round)),
  );
  const smbPut = rounds.add("Samba", `mput ${what}`, files, "files", (round) =>
    beside.client(`prompt OFF; recurse ON; lcd ${local}; mkdir small-${round}; cd small-${round}; mput *`),
  );
  const smbGet = rounds.add("Samba", `mget ${what}`, files, "files", (round) =>
    beside.client(`prompt OFF; recurse ON; lcd ${back("samba-back", round)}; cd small-${round}; mget *`),
  );
  await rounds.inTurns([put, smbPut, get, smbGet]);
  const rows = [
    comparison("`files put -r` beside `mput`", smbPut, put),
    comparison("`files get -r` beside `mget`", smbGet, get),
  ];
  report("folder", table([what, "Samba", "Holdfast", "ratio"], rows));
}

/** smbclient at a node and at Samba. */
async function overSmb(samba: Samba): Promise<void> {
  const large = join(dir, "large-smb");
  const small = join(dir, "small-smb");
  writeLarge(large);
  writeSmall(small);
  const both = (
    work: string,
    amount: number,
    unit: Series["unit"],
    protection: "sign" | "encrypt",
    commands: (round: number) => string,
  ) =>
    [
      rounds.add("Samba", work, amount, unit, (round) =>
        smbclient(samba.config, samba.durable, protection, commands(round)),
      ),
      rounds.add("Holdfast", work, amount, unit, (round) =>
        smbclient(samba.config, cluster.smb(0), protection, commands(round)),
      ),
    ] as const;
  const size = figure(megabytes, "MB");
  const bulk = (["sign", "encrypt"] as const).flatMap((protection) => [
    both(`put ${size}, ${protection}ed`, megabytes, "MB", protection, () => `put ${large} smb-large`),
    both(`get ${size}, ${protection}ed`, megabytes, "MB", protection, () => "get smb-large /dev/null"),
  ]);
  const mput = both(
    `mput ${files} files of 4 KB, signed`,
    files,
    "files",
    "sign",
    (round) => `prompt OFF; recurse ON; lcd ${small}; mkdir smb-${round}; cd smb-${round}; mput *`,
  );
  const ls = entries.flatMap((count) => {
    const directory = `smb-list-${count}`;
    for (const share of [samba.path, cluster.share]) writeEmptyFiles(join(share, directory), count);
    // smbclient fails when nothing matches.
    return (count > 7_777 ? ["*", "*7777"] : ["*"]).map((pattern) =>
      both(
        `\`ls ${pattern}\` in ${figure(count)} entries`,
        count,
        "entries",
        "sign",
        () => `ls ${directory}/${pattern}`,
      ),
    );
  });
  await rounds.inTurns(bulk.flat());
  await rounds.warmUp(mput);
  await rounds.inTurns([mput, ...ls].flat());
  const rows = [...bulk, mput, ...ls].map((pair) => comparison(pair[0].work, ...pair));
  report("smb", table(["work", "Samba", "Holdfast", "ratio"], rows));
}
