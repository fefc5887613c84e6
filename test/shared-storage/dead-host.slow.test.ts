import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { fenced, mountAgain } from "./fences.js";
import { davClient, libraryClient, smbClient, Writer } from "./writers.js";

/** Each costs about a minute in all. The README's figures are of RUNS=10. */
const RUNS = Number(process.env["RUNS"] ?? 5);
const P50_MS = 3_000;
const MAX_MS = 6_000;
const STALL_MS = 8_000;
/** Between the record of a failover and the clients' clocks: a write before the fault, and the pace of the writers. */
const AGREE_MS = 500;
const KINDS = ["library", "SMB", "WebDAV"] as const;

interface Failover {
  readonly id: string;
  readonly from: string;
  readonly reason: string;
  readonly pauseMs: number;
  readonly measured: number;
  readonly lost: number;
}

let files = 0;

/** A client of each kind at the host with the virtual IP, all of them writing. */
async function writersAt(node: LabNode): Promise<Writer[]> {
  const name = `file-${++files}`;
  const clients = [
    await libraryClient(`${name}-library`, node.grpc),
    await smbClient(`${name}-smb`),
    davClient(`${name}-dav`),
  ];
  const writers = clients.map((client) => new Writer(client));
  await allWrite(writers);
  await allWrite(writers);
  for (const writer of writers) writer.longestMs = 0;
  return writers;
}

async function allWrite(writers: readonly Writer[]): Promise<void> {
  const sinceMs = performance.now();
  await until("all clients write", WITHIN_MS, () => {
    for (const writer of writers) assert.ok(writer.wroteSince(sinceMs), `${writer.client.name} waits`);
    return true;
  });
}

async function stop(writers: readonly Writer[]): Promise<void> {
  await Promise.all(writers.map((writer) => writer.stop()));
}

async function assertStands(writers: readonly Writer[], at: LabNode, why: string): Promise<void> {
  const session = await connect({ nodes: [at.grpc], deadlineMs: WITHIN_MS });
  for (const { client, content } of writers) {
    const parts: Uint8Array[] = [];
    for await (const part of session.readFile(`demo:/${client.name}`)) parts.push(part);
    assert.ok(content.equals(Buffer.concat(parts)), `${client.name}, read at ${at.name}: ${why}`);
  }
  await session.close();
}

/** The host with the virtual IP: the leader in every other run. */
async function victimOf(lab: Lab, run: number): Promise<{ victim: LabNode; other: LabNode }> {
  await lab.untilReady();
  const victim = await until("a host has the virtual IP", WITHIN_MS, () => lab.virtualIpOwner());
  const other = lab.nodes.find((node) => node !== victim) as LabNode;
  const leader = run % 2 === 0 ? victim : other;
  await until(`${leader.name} leads`, WITHIN_MS, async () => {
    if ((await lab.leader()) === leader) return true;
    return (await lab.cli("leader", "move", "--to", leader.name)).code === 0;
  });
  return { victim, other };
}

async function failoversAfter(lab: Lab, id: number): Promise<Failover[]> {
  const all = await lab.items<Failover>("failovers");
  return all.filter((one) => Number(one.id) > id).sort((a, b) => Number(a.id) - Number(b.id));
}

const lastFailover = async (lab: Lab) => Number((await failoversAfter(lab, 0)).at(-1)?.id ?? 0);
const evictions = (failovers: readonly Failover[]) =>
  failovers.filter(({ reason }) => reason.startsWith("evicted"));

/** The record of the failover, once the library's and the SMB client's return are in it. */
function measured(lab: Lab, after: number, victim: LabNode): Promise<Failover> {
  return until("the failover's record has both sessions", WITHIN_MS, async () =>
    (await failoversAfter(lab, after)).find(
      ({ from, measured: count }) => from === victim.name && count >= 1,
    ),
  );
}

/** The pauses of the runs: of each kind of client, and as recorded. */
class Pauses {
  private readonly runs: { readonly clients: readonly number[]; readonly recordedMs: number }[] = [];

  add(writers: readonly Writer[], record: Failover): void {
    const clients = writers.map(({ longestMs }) => Math.round(longestMs));
    this.runs.push({ clients, recordedMs: Math.round(record.pauseMs) });
    if (process.env["VERBOSE"]) console.log(`      ${clients.join(" ")} ${JSON.stringify(record)}`);
  }

  /** Prints p50 and max, and holds them to the targets. */
  judge(what: string): void {
    const figures = KINDS.map((kind, i) => {
      const sorted = this.runs.map(({ clients }) => clients[i] ?? NaN).sort((a, b) => a - b);
      return { kind, p50: sorted[Math.floor(sorted.length / 2)] ?? NaN, max: sorted.at(-1) ?? NaN };
    });
    const told = figures.map(({ kind, p50, max }) => `${kind} p50 ${p50} ms, max ${max} ms`).join("; ");
    console.log(`      ${what}, ${this.runs.length} runs: ${told}`);
    for (const { clients, recordedMs } of this.runs) {
      // A WebDAV client has no session whose return could be seen.
      const [least, most] = [Math.max(...clients.slice(0, 2)) - AGREE_MS, Math.max(...clients) + AGREE_MS];
      const text = `holdfast failovers says ${recordedMs} ms, the clients waited ${clients.join(", ")}`;
      assert.ok(recordedMs >= least && recordedMs <= most, text);
    }
    for (const { p50, max } of figures) assert.ok(p50 <= P50_MS && max <= MAX_MS, told);
  }
}

for (const storage of ["ceph", "gluster"] as const)
  describe(`the built-in fence on ${storage}`, function () {
    this.timeout((RUNS + 2) * WITHIN_MS);
    const lab = useLab({ ...fenced(storage), virtualIp: true });

    it("is checked at the start and by check host, as the service user", async () => {
      for (const node of lab().nodes)
        await until(`${node.name} has checked it`, WITHIN_MS, () =>
          node.log(1_000).includes("the fence works"),
        );
      const { host, configFile } = lab().nodes[0];
      const command = [...lab().holdfast, "check", "host", "--config", configFile, "-o", "json"];
      const { stdout } = await host.run(command, { unprivileged: true });
      const { items } = JSON.parse(stdout) as { items: { check: string; result: string }[] };
      assert.equal(items.find(({ check }) => check === `fence.${storage}`)?.result, "ok", stdout);
    });

    it("evicts a dead host: clients go on in seconds, its late writes do not land, and it comes back", async () => {
      const pauses = new Pauses();
      let commands = 0;
      for (let run = 0; run < RUNS; run++) {
        const { victim, other } = await victimOf(lab(), run);
        const before = await lastFailover(lab());
        const writers = await writersAt(victim);
        // Its mount stops first, so that writes are in its kernel when it dies.
        victim.mountProcess?.kill("SIGSTOP");
        await until("writes wait", WITHIN_MS, () => writers.every(({ waitingMs }) => waitingMs > 40));
        // To find all its processes takes a moment, which is no part of the pause.
        victim.process?.kill("SIGSTOP");
        await victim.die();
        await allWrite(writers);
        await stop(writers);
        const askedMs = performance.now();
        pauses.add(writers, await measured(lab(), before, victim));
        assert.ok(performance.now() - askedMs < 30_000, "the CLI exits while a host is dead");
        await assertStands(writers, other, "an acknowledged write is lost");
        await Promise.all(writers.map((writer) => writer.overwrite()));
        await victim.thaw();
        const command = `on ${victim.name}: umount -l ${lab().mountPoint}; mount ${lab().mountPoint}`;
        await until("status has the command", WITHIN_MS, async () => {
          if ((await lab().cli("status", "-o", "json")).stdout.includes(command)) return ++commands;
          // A GlusterFS mount that reconnects only after the host was let in again needs no command.
          if (storage === "gluster") await victim.untilReady(1_000);
          return storage === "gluster";
        });
        await mountAgain(victim);
        await assertStands(writers, victim, "a late write has landed");
        await Promise.all(writers.map(({ client }) => client.close()));
        const evicted = evictions(await failoversAfter(lab(), before)).map(({ from }) => from);
        assert.deepEqual(evicted, [victim.name]);
      }
      assert.ok(commands > 0, "status had the command in no run");
      pauses.judge(`${storage}, dead host`);
    });

    it("evicts nothing when only the process is killed", async () => {
      const pauses = new Pauses();
      const first = await lastFailover(lab());
      for (let run = 0; run < RUNS; run++) {
        const { victim, other } = await victimOf(lab(), run);
        const before = await lastFailover(lab());
        const writers = await writersAt(victim);
        await victim.kill();
        await allWrite(writers);
        await stop(writers);
        victim.start();
        pauses.add(writers, await measured(lab(), before, victim));
        await assertStands(writers, other, "an acknowledged write is lost");
        await Promise.all(writers.map(({ client }) => client.close()));
      }
      assert.deepEqual(evictions(await failoversAfter(lab(), first)), []);
      pauses.judge(`${storage}, killed process`);
    });

    it("evicts nobody when the storage stalls for all, and all go on with their handles", async () => {
      const { victim, other } = await victimOf(lab(), 0);
      const before = await lastFailover(lab());
      const writers = [...(await writersAt(victim)), new Writer(await libraryClient("beside", other.grpc))];
      lab().hangStorage();
      await sleep(STALL_MS);
      lab().resumeStorage();
      await allWrite(writers);
      await stop(writers);
      await lab().untilReady();
      for (const node of lab().nodes) await assertStands(writers, node, "an acknowledged write is lost");
      await Promise.all(writers.map(({ client }) => client.close()));
      assert.deepEqual(evictions(await failoversAfter(lab(), before)), []);
    });

    it("evicts a host whose mount alone hangs with a write in the kernel", async () => {
      const { victim, other } = await victimOf(lab(), 0);
      const before = await lastFailover(lab());
      const writers = [new Writer(await libraryClient("hung", victim.grpc))];
      await allWrite(writers);
      victim.mountProcess?.kill("SIGSTOP");
      await allWrite(writers);
      await stop(writers);
      console.log(`      ${storage}, hung mount: library ${Math.round(writers[0]?.longestMs ?? NaN)} ms`);
      await Promise.all(writers.map((writer) => writer.overwrite()));
      victim.mountProcess?.kill("SIGCONT");
      await mountAgain(victim);
      await assertStands(writers, other, "a late write has landed");
      await Promise.all(writers.map(({ client }) => client.close()));
      const evicted = evictions(await failoversAfter(lab(), before)).map(({ from }) => from);
      assert.deepEqual(evicted, [victim.name]);
    });
  });
