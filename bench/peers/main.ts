/**
 * `make bench-peers`: Holdfast beside what users would run instead, on the same hosts and storage of the lab. Environment: ONLY (parts,
 * comma-separated: files, nfs, failover, same-hosts, ceiling, reclaim), ROUNDS (3), KILLS (of each server: 3), JSON (file for every value; those
 * of parts that do not run now are kept), LAB_KEEP=1 (keeps the logs).
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fenced } from "../../test/lab/fences.js";
import { Lab, type LabOptions, missing } from "../../test/lab/lab.js";
import { inMachineNetwork } from "../../test/lab/namespaces.js";
import { installNode, NEWEST_NODE } from "../../test/package/npm.js";
import { SHARES, startSambaOn } from "../files/in-lab.js";
import { publish } from "../markdown.js";
import { machine } from "../report.js";
import { ceiling } from "./ceiling.js";
import { sharesOf, startCtdbClusters } from "./clusters.js";
import { CTDB_PROGRAMS } from "./ctdb.js";
import { failover, failoverReport, type Outcomes } from "./failover.js";
import { smallFiles, warmUpHoldfast } from "./files.js";
import { Ganesha, GANESHA_PROGRAMS } from "./ganesha.js";
import { CIFS_PROGRAMS, kernelReclaim } from "./kernel-reclaim.js";
import { holdfastNfs, NFS_SHARE } from "./nfs-server.js";
import { nfs, NFS_PROGRAMS } from "./nfs.js";
import { reclaim } from "./reclaim.js";
import type { Report } from "../results.js";
import { ON_SAME_HOSTS, onSameHosts } from "./same-hosts.js";
import { addCephUser } from "./storage.js";
import { say } from "./waiting.js";

const ON_CEPH: LabOptions = {
  ...fenced("ceph"),
  shares: [...SHARES, NFS_SHARE],
  virtualIp: true,
  servesNfs: true,
  async prepare(lab) {
    await fenced("ceph").prepare(lab);
    const home = join(lab.directory, "packaged-node");
    mkdirSync(home);
    const nodeJs = await inMachineNetwork(() => installNode(home, NEWEST_NODE));
    for (const node of lab.nodes) node.nodeJs = nodeJs;
  },
};
const ON_LOCAL_DISK: LabOptions = { storage: "local", virtualIp: true };

/** The lab of each part, and its further programs. */
const PARTS = {
  files: [ON_CEPH, CTDB_PROGRAMS],
  nfs: [ON_CEPH, { ...GANESHA_PROGRAMS, ...NFS_PROGRAMS }],
  failover: [ON_CEPH, CTDB_PROGRAMS],
  "same-hosts": [ON_SAME_HOSTS, CTDB_PROGRAMS],
  ceiling: [ON_LOCAL_DISK, { smbd: "samba" }],
  reclaim: [ON_LOCAL_DISK, { smbd: "samba", ...CIFS_PROGRAMS }],
} as const;
type Part = keyof typeof PARTS;

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

function countOf(name: string, usual: number): number {
  const count = Number(process.env[name] || usual);
  if (!Number.isInteger(count) || count < 1)
    refuse(`${name}=${process.env[name]}: give a whole number from 1 on`);
  return count;
}

/** Those that are asked for and can run here. */
function chosenParts(): Set<Part> {
  const all = Object.keys(PARTS) as Part[];
  const asked = (process.env["ONLY"] || all.join(",")).split(",") as Part[];
  for (const part of asked) if (!all.includes(part)) refuse(`ONLY=${part}: choose among ${all.join(", ")}`);
  const canRun = (part: Part) => {
    const why = missing(PARTS[part][0], PARTS[part][1]);
    if (why !== null) console.log(`${part} is not measured: ${why}`);
    return why === null;
  };
  return new Set(asked.filter(canRun));
}

const rounds = countOf("ROUNDS", 3);
const kills = countOf("KILLS", 3);
const parts = chosenParts();
const where = machine();

function report(name: string, runs: string, { paragraphs, values }: Report): void {
  const file = process.env["JSON"];
  if (file) {
    const known = existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as object) : {};
    writeFileSync(file, JSON.stringify({ ...known, [name]: { machine: where, values } }, null, 2));
  }
  publish(`peers-${name}`, [[runs], ...paragraphs]);
}

/** Measures and reports a section of the part, if that is chosen. A failure does not cost the other sections' figures. */
async function run(
  part: Part,
  runs: string,
  measure: () => Promise<Report>,
  section: string = part,
): Promise<void> {
  if (!parts.has(part)) return;
  const under = PARTS[part][0] === ON_CEPH ? ` The nodes run the packaged Node.js ${NEWEST_NODE}.` : "";
  try {
    report(section, runs + under, await measure());
  } catch (error) {
    console.error(`${section} has failed: ${(error as Error).message}`);
    process.exitCode = 1;
  }
}

async function inLab(options: LabOptions, measure: (lab: Lab) => Promise<void>): Promise<void> {
  if (![...parts].some((part) => PARTS[part][0] === options)) return;
  const lab = await Lab.start(options);
  say(`the lab on ${options.storage} storage is ready in ${lab.directory}`);
  try {
    await measure(lab);
  } finally {
    await lab.close(process.env["LAB_KEEP"] === "1");
  }
}

const [inRounds, inKills] = [`Rounds: ${rounds}.`, `Kills: ${kills}.`];

const outcomes: Outcomes = {};

await inLab(ON_CEPH, async (lab) => {
  await addCephUser(lab);
  const [clusters] = await Promise.all([
    parts.has("files") || parts.has("failover") ? startCtdbClusters(lab) : [],
    parts.has("files") ? warmUpHoldfast(lab) : null,
  ]);
  if (clusters.length > 0) say("each cluster refuses a lock that another of its nodes has granted");
  await run("files", inRounds, () => smallFiles(lab, clusters.flatMap(sharesOf), rounds));
  const servers = {
    peer: new Ganesha(lab, false),
    delegating: new Ganesha(lab, true),
    ours: holdfastNfs(lab),
  };
  await run("nfs", `${inRounds} ${inKills}`, () => nfs(lab, servers, rounds, kills));
  if (parts.has("failover")) await failover(lab, clusters, outcomes);
});

// A lab ends with its dead host, so each further run needs its own.
await run("failover", `Runs of each fault: ${kills}.`, async () => {
  for (let done = 1; done < kills; done++)
    await inLab(ON_CEPH, async (lab) => {
      await addCephUser(lab);
      const [clusters] = await Promise.all([startCtdbClusters(lab), warmUpHoldfast(lab)]);
      await failover(lab, clusters, outcomes);
    });
  return failoverReport(outcomes);
});

await run("same-hosts", `Runs: ${kills}.`, () => onSameHosts(kills));

await inLab(ON_LOCAL_DISK, async (lab) => {
  const samba = await startSambaOn(lab, lab.nodes[0].host);
  await run("ceiling", inRounds, () => ceiling(lab, samba, rounds));
  await run("reclaim", inRounds, () => reclaim(lab, samba, rounds));
  await run("reclaim", inKills, () => kernelReclaim(lab, kills), "mount");
});
say("done");
// A part that has failed may have left clients waiting.
process.exit();
