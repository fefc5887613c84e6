import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { parseDocument } from "yaml";
import { metricsOf, undisturbed } from "../integration/stalls.js";
import { PORTS } from "../lab/addresses.js";
import { must, shell } from "../lab/bare-hosts.js";
import type { Host } from "../lab/host.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms } from "../lab/needs.js";
import { WITHIN_MS } from "../lab/processes.js";
import type { SystemdHost } from "../lab/systemd-host.js";
import { SYSTEMD_PROGRAMS, SystemdLab } from "../lab/systemd-lab.js";
import { sharedDeb } from "../package/deb.js";
import { until } from "../until.js";

export const DIRECTORY = "/root/holdfast-cluster";

/** All that the commands print. They must succeed. */
export async function everything(host: Host, commands: string): Promise<string> {
  const said = await must(host, `{ ${commands}\n} 2>&1`);
  if (process.env["VERBOSE"]) console.log(said);
  return said;
}

/** Hosts with systemd, and what an operator does with the cluster in `DIRECTORY`. */
export class SystemdSite {
  /** Set before the first test. */
  lab!: SystemdLab;
  #leaseMs: number | undefined;

  /** n1 is 1. */
  host(number: number): SystemdHost {
    return this.lab.hosts[number - 1] ?? assert.fail(`there is no n${number}`);
  }

  get #poweredOn(): SystemdHost[] {
    return this.lab.hosts.filter(({ isOn }) => isOn);
  }

  /** On the operator's machine. Default: the package of this checkout. */
  async installPackage(deb?: string): Promise<void> {
    await must(this.lab.operator, "rm -f holdfast_*.deb");
    this.lab.give(deb ?? (await sharedDeb()));
    await must(this.lab.operator, "apt-get install --yes --reinstall ./holdfast_*.deb");
  }

  read(name: string): string {
    return readFileSync(this.lab.operator.path(`${DIRECTORY}/${name}`), "utf8");
  }

  /** `edits` are paths in cluster.yaml, with their values. */
  editPlan(edits: Readonly<Record<string, unknown>>): void {
    const plan = parseDocument(this.read("cluster.yaml"));
    for (const [path, value] of Object.entries(edits)) plan.setIn(path.split("."), value);
    writeFileSync(this.lab.operator.path(`${DIRECTORY}/cluster.yaml`), String(plan));
  }

  healthyStatus(): Promise<string> {
    return until("status is ok", 2 * WITHIN_MS, () => everything(this.lab.operator, "holdfast status"), 500);
  }

  /** Asserts that the commands are rejected for this reason; returns their messages. */
  async stops(commands: string, why: RegExp): Promise<string> {
    const { code, stdout, stderr } = await shell(this.lab.operator, commands);
    if (process.env["VERBOSE"]) console.log(stdout + stderr);
    assert.match(stderr, why, stdout + stderr);
    assert.equal(code, 5, stderr);
    return stderr;
  }

  async #onEach(commands: string): Promise<Record<string, string>> {
    const entries = this.#poweredOn.map(async (host) => [host.name, await must(host, commands)] as const);
    return Object.fromEntries(await Promise.all(entries));
  }

  /** The latest process of each host's node. */
  pids(): Promise<Record<string, string>> {
    return this.#onEach("systemctl show --value --property=ExecMainPID holdfast");
  }

  async restartedSince(before: Record<string, string>): Promise<string[]> {
    return Object.entries(await this.pids()).flatMap(([name, pid]) => (pid === before[name] ? [] : name));
  }

  /** Changes when a node restarts, or a host gets another package or other files. */
  fingerprint(): Promise<Record<string, string>> {
    return this.#onEach(`systemctl show --property=ExecMainPID holdfast
      find /etc /var/lib/dpkg/status -type f \\( -path '*holdfast*' -o -name status \\) -exec cksum {} +`);
  }

  /** The ids of the failovers that a lapsed lease has caused. */
  async lapses(): Promise<string> {
    const listed = await must(this.lab.operator, "holdfast failovers -o json");
    const { items } = JSON.parse(listed) as { items: { id: number; cause: string }[] };
    return items.flatMap(({ id, cause }) => (cause === "lease lapsed" ? id : [])).join();
  }

  /** Deploys another lease, or with `undefined` the default one, and asserts that three nodes restart and no lease lapses. */
  changeLease(to: number | undefined): Promise<void> {
    const from = this.#leaseMs;
    const roll = async (leaseMs: number | undefined) => {
      const before = await this.pids();
      this.editPlan({ "settings.options": leaseMs === undefined ? {} : { leaseMs } });
      this.#leaseMs = leaseMs;
      await everything(this.lab.operator, "holdfast deploy --yes");
      return this.restartedSince(before);
    };
    const nodes = this.#poweredOn.map(({ name, address }) => ({ name, http: `${address}:${PORTS.http}` }));
    return undisturbed({ standing: () => this.lapses(), metrics: () => metricsOf(nodes) }, async () => {
      if (this.#leaseMs !== from) await roll(from);
      const before = await this.lapses();
      assert.equal((await roll(to)).length, 3);
      assert.equal(await this.lapses(), before, "a lease has lapsed");
    });
  }

  async printLogs(): Promise<void> {
    console.log((await shell(this.lab.operator, "holdfast status 2>&1 || true; holdfast failovers")).stdout);
    for (const host of this.#poweredOn)
      console.log((await shell(host, "journalctl --lines=15 --unit=holdfast*")).stdout);
  }
}

/**
 * One site for the enclosing `describe`, whose tests are steps: after one has failed, the rest fail at once. This process joins the
 * operator's network. `packages` are as for `SystemdLab.create`, and `programs` as for `useLab`.
 */
export function useSystemdSite(
  count: number,
  packages: readonly string[] = [],
  programs: Record<string, string> = {},
): SystemdSite {
  const site = new SystemdSite();
  let lab: SystemdLab | undefined;
  let hasFailed = false;
  before(async function () {
    const why = missingPrograms({ ...SYSTEMD_PROGRAMS, ...programs });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    site.lab = lab = await SystemdLab.create(count, packages);
    joinNetwork(lab.operator.pid);
  });
  beforeEach(() => assert.ok(!hasFailed, "an earlier step has failed"));
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    hasFailed = true;
    await site.printLogs();
  });
  after(() => lab?.close());
  return site;
}
