import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { HOLD_WATCH, holdsFile, holdsSince } from "../../../bench/scale/holds.js";
import { askAny } from "../../../src/admin/ask.js";
import { freePorts, TestCluster, until } from "../../integration/cluster.js";
import { NfsTalker, overTcp, type Wire } from "./client.js";

/** Of /proc/PID/stat, on every architecture that Node.js runs on. */
const MS_PER_TICK = 10;
const WITHIN_MS = 60_000;

/** A node in a process of its own, with an audit log. It exports its share to 127.0.0.0/24. */
export class RealNode {
  private constructor(
    readonly cluster: TestCluster,
    readonly port: number,
  ) {}

  /** `prepare` fills the share's directory. */
  static async start(prepare: (share: string) => void = () => {}): Promise<RealNode> {
    // A loaded machine must not cost the node its lease.
    const cluster = await TestCluster.create(1, { leaseMs: 10_000, proposalTimeoutMs: 30_000 });
    const [port = 0] = await freePorts(1);
    const { config, data, grpc } = cluster.node("n1");
    const settings = parse(readFileSync(config, "utf8")) as { shares: object[] };
    const shares = settings.shares.map((share) => ({
      ...share,
      nfs: [{ from: "127.0.0.0/24", as: "anonymous" }],
    }));
    const more = { nfs: { listen: `127.0.0.1:${port}` }, audit: { file: join(data, "audit") } };
    writeFileSync(config, stringify({ ...settings, shares, ...more }));
    cluster.environment.set("n1", { NODE_OPTIONS: HOLD_WATCH, HOLDS: holdsFile(data) });
    try {
      prepare(cluster.share);
      cluster.startAll();
      await cluster.untilReady();
      await until("the cluster version is raised", WITHIN_MS, async () => {
        const { level, clusterLevel } = await askAny(
          { endpoints: [grpc], timeoutMs: WITHIN_MS },
          "GetStatus",
          {},
        );
        return clusterLevel === level;
      });
      return new RealNode(cluster, port);
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
  }

  connect(from = "127.0.0.1"): Promise<Wire> {
    return overTcp(this.port, "127.0.0.1", from);
  }

  mount(host: string, from?: string): Promise<NfsTalker> {
    return new NfsTalker(() => this.connect(from), host).mount();
  }

  get residentBytes(): number {
    return 1024 * Number(/VmRSS:\s*(\d+)/.exec(this.proc("status"))?.[1]);
  }

  get cpuMs(): number {
    const [user, system] = this.proc("stat").split(") ")[1]?.split(" ").slice(11) ?? [];
    return (Number(user) + Number(system)) * MS_PER_TICK;
  }

  /** The most CPU time that one turn of its event loop has taken. Other processes do not add to that. */
  longestTurnMs(sinceMs: number): number {
    return Math.max(0, ...holdsSince(this.cluster.node("n1").data, sinceMs).map(({ ranMs }) => ranMs));
  }

  auditLines(): string[] {
    return readFileSync(join(this.cluster.node("n1").data, "audit"), "utf8").split("\n");
  }

  private proc(file: string): string {
    return readFileSync(`/proc/${this.cluster.pid("n1")}/${file}`, "utf8");
  }
}
