import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { withGroup } from "../../src/auth/users/users-file.js";
import { FILE_DIRECTORY_FILE } from "../../src/protocols/smb/wire/create.js";
import { withSlowCommits } from "../kernel/slow-commits.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { TcpSmbClient } from "../lab/smb.js";
import { must, writeRequest } from "../protocols/smb/requests.js";
import { until } from "../until.js";
import { fenced } from "./fences.js";
import { CALL_MS } from "./main-job/job.js";
import { Route } from "./main-job/route.js";
import { PersistentSession } from "./main-job/smb-session.js";
import { database } from "./programs/database.js";
import { finder } from "./programs/finder.js";
import { withFsyncs } from "./programs/fsyncs.js";
import { logWriter } from "./programs/log-writer.js";
import { officeSave } from "./programs/office.js";
import { type Program, upTo } from "./programs/program.js";
import { robocopy } from "./programs/robocopy.js";
import { virtualDisk } from "./programs/virtual-disk.js";

const FILE_WRITE_THROUGH = 0x2;
const PROGRAMS = { logWriter, database, virtualDisk, robocopy, officeSave, finder };
/** Of each program, before the kill and after it. */
const ROUNDS = 20;
/** The watchdog reports a kill whatever the lease is. A long one lets a node be traced or stopped on a busy machine. */
const TIMING = { leaseMs: 6_000, leaseMarginMs: 600, leaseHeartbeatMs: 500 };

interface Running {
  readonly name: string;
  readonly program: Program;
  readonly session: PersistentSession;
  readonly route: Route<LabNode>;
  rounds: number;
}

/** All programs work without a pause until each has done its rounds before and after `strike`. */
async function workThrough(all: readonly Running[], strike: () => Promise<void>): Promise<void> {
  let isOver = false;
  const failures: Error[] = [];
  const working = all.map(async (each) => {
    try {
      for (; !isOver; each.rounds++) await each.program.round(each.rounds);
    } catch (cause) {
      failures.push(new Error(`${each.name}, round ${each.rounds}: ${String(cause)}`, { cause }));
    }
  });
  const progress = async () => {
    const before = all.map(({ rounds }) => rounds);
    // The round that is running may have begun before. Each has its own deadline, so that a slow machine is no hang.
    for (let count = 1; count <= 1 + ROUNDS; count++) {
      const isDone = () => all.every(({ rounds }, i) => rounds >= (before[i] ?? 0) + count);
      await until(`each program has done ${count} rounds`, CALL_MS, () => failures.length > 0 || isDone());
    }
  };
  try {
    await progress();
    if (failures.length === 0) await strike();
    await progress();
  } finally {
    isOver = true;
    await Promise.all(working);
  }
  if (failures.length > 0)
    throw new AggregateError(failures, failures.map(({ message }) => message).join("\n"));
}

/** With the handles that were reclaimed after the kill. */
async function assertWriteThrough(lab: Lab, all: readonly Running[]): Promise<void> {
  for (const { name, program, route } of all) {
    if (program.writeThrough === undefined) continue;
    const file = await program.writeThrough();
    await withFsyncs(lab, route.node, async (syncsOf) => {
      for (const earlier of upTo(3)) {
        await program.writeThrough?.();
        assert.ok(syncsOf(file) > earlier, `${name}: a write was acknowledged without an fsync`);
      }
    });
  }
}

async function throughKill(lab: Lab, commits: "normal" | "slow"): Promise<void> {
  const victim = await lab.leader();
  const sessions: PersistentSession[] = [];
  const sessionOn = (route: Route) =>
    sessions[sessions.push(new PersistentSession(route)) - 1] as PersistentSession;
  // The programs fail over to the next node; this is the third.
  const third = lab.nodes[(lab.nodes.indexOf(victim) + 2) % lab.nodes.length] as LabNode;
  const otherHost = () => sessionOn(new Route(lab.nodes, third));
  try {
    const all = await Promise.all(
      Object.entries(PROGRAMS).map(async ([name, start]): Promise<Running> => {
        const route = new Route(lab.nodes, victim);
        const [session, directory] = [sessionOn(route), `${commits}-${name}`];
        await session.close(await session.create(directory, { options: FILE_DIRECTORY_FILE }));
        return { name, session, route, rounds: 0, program: await start({ session, directory, otherHost }) };
      }),
    );
    const work = () => workThrough(all, () => victim.kill());
    await (commits === "slow" ? withSlowCommits(lab, work, victim) : work());
    for (const { name, session } of all) assert.ok(session.connections > 1, `${name} has not failed over`);
    console.log(`      rounds: ${all.map(({ name, rounds }) => `${name} ${rounds}`).join(", ")}`);
    await assertWriteThrough(lab, all);
    await Promise.all(all.map(({ program, rounds }) => program.verify(rounds, otherHost())));
  } finally {
    for (const session of sessions) session.abandon();
    victim.start();
  }
}

describe("Windows programs and a Mac on CephFS, as scripts: nothing is lost or doubled", function () {
  this.timeout(4 * CALL_MS);
  const ceph = fenced("ceph");
  const lab = useLab(
    {
      ...ceph,
      shares: [
        { name: "demo", acls: true, streams: true },
        { name: "office", continuouslyAvailable: false },
      ],
      config: (...node) => ({ ...ceph.config(...node), options: TIMING }),
      async prepare(made) {
        await ceph.prepare(made);
        const users = readFileSync(made.usersFile, "utf8");
        writeFileSync(made.usersFile, withGroup(users, "anna", { name: "administrators" }));
      },
    },
    { strace: "strace" },
  );
  beforeEach(() => lab().untilReady());

  it("FILE_WRITE_THROUGH alone gives each write its fsync, on a share that syncs nothing by itself", async () => {
    const [node] = lab().nodes;
    const smb = await (await TcpSmbClient.connect(node.address)).ready();
    try {
      await smb.connectTree("office");
      const plain = await smb.create("plain");
      const through = await smb.create("through", { options: FILE_WRITE_THROUGH });
      await withFsyncs(lab(), node, async (syncsOf) => {
        for (const earlier of upTo(3)) {
          await must(smb, writeRequest(plain.file, "x"));
          await must(smb, writeRequest(through.file, "x"));
          assert.ok(syncsOf("through") > earlier);
        }
        // Its create may have synced it late.
        assert.ok(syncsOf("plain") <= 1);
      });
    } finally {
      smb.socket.destroy();
    }
  });

  it("while their node, which leads, is killed", () => throughKill(lab(), "normal"));

  it("while their node, which leads, is killed, with slow commits", () => throughKill(lab(), "slow"));
});
