import { readFile } from "node:fs/promises";
import { z } from "zod";
import type { Run } from "./program.js";
import type { Endpoint } from "./silence.js";
import { notUnderstood, type Tool, tool } from "./storage-fence.js";

export interface CephSettings {
  readonly user: string;
  readonly keyring?: string | undefined;
  readonly conf?: string | undefined;
  readonly markDown?: boolean | undefined;
}

/** The caps of the fence's key. The MDS takes `tell` only with `allow *`. */
export const CEPH_CAPS = ["mon", 'allow r, allow command "osd blocklist"', "mds", "allow *"] as const;
/** The same for a shell. */
export const CEPH_CAPS_QUOTED = `mon '${CEPH_CAPS[1]}' mds '${CEPH_CAPS[3]}'`;
/** The caps with `markDown`. `mds fail` needs the whole service, and `tell` first asks a monitor for its commands. */
export const CEPH_MARK_DOWN_CAPS = [
  "mon",
  `${CEPH_CAPS[1]}, allow command "osd down", allow service mds rw, allow command "quorum enter", allow command "get_command_descriptions"`,
  "mds",
  CEPH_CAPS[3],
] as const;
export const CEPH_MARK_DOWN_CAPS_QUOTED = `mon '${CEPH_MARK_DOWN_CAPS[1]}' mds '${CEPH_CAPS[3]}'`;

/** A monitor, an OSD or an MDS. */
export interface Daemon extends Endpoint {
  /** With its type, as in `osd.3`. */
  readonly name: string;
}

/** One run of an MDS: it has another `gid` after a restart. */
export interface Mds extends Daemon {
  readonly gid: number;
  readonly state: string;
}

/** A rank that an MDS holds. */
export interface Rank {
  /** As `tell` takes it. */
  readonly name: string;
  readonly fileSystem: number;
  readonly mds: Mds;
}

/** A client as an MDS knows it. */
export interface Session {
  /** With its nonce. */
  readonly address: string;
  /** The cephx user, without `client.`. */
  readonly user: string;
  /** Of ceph-fuse on its host; empty for the kernel's client. */
  readonly pid: string;
}

const MDS = z
  .object({ gid: z.number(), name: z.string(), state: z.string(), addr: z.string() })
  .transform(({ gid, name, state, addr }): Mds => ({ gid, name: `mds.${name}`, state, ...endpointOf(addr) }));
const FS_DUMP = z.object({
  standbys: z.array(MDS),
  filesystems: z.array(
    z.object({
      id: z.number(),
      mdsmap: z.object({
        fs_name: z.string(),
        up: z.record(z.string(), z.number()),
        info: z.record(z.string(), MDS),
      }),
    }),
  ),
});
const MON_DUMP = z.object({
  mons: z.array(
    z.object({
      name: z.string(),
      public_addrs: z.object({ addrvec: z.array(z.object({ addr: z.string() })) }),
    }),
  ),
});
const OSD_DUMP = z.object({
  osds: z.array(z.object({ osd: z.number(), up: z.number(), public_addr: z.string() })),
});
const METADATA = z.object({ entity_id: z.string().default(""), pid: z.string().default("") });
const SESSIONS = z.array(
  z.object({ state: z.string(), inst: z.string(), client_metadata: METADATA.optional() }),
);
/** The MDS takes no request from a session in these states. */
const ENDED = ["closing", "killing", "closed"];
/** No monitor admits a client during an election, and by default `ceph` tries again only after 3 s or more. */
const RETRY_SOON = ["--mon-client-hunt-interval=0.5", "--ms-max-backoff=0.2"];

/** The commands of `ceph` that the fence uses. */
export class CephCli {
  private readonly ceph: Tool;
  /** The same, but it resolves with the status message, which `ceph` prints to stderr. */
  private readonly cephStatus: Tool;
  /** The fence may have a configuration file of its own, while the mounts read the default one. */
  private readonly cephConfs: Tool[];

  constructor({ user, conf, keyring, markDown }: CephSettings, run: Run, timeoutMs: number) {
    const quiet = ["--admin-socket=", "--log-file="];
    const common = [...quiet, ...(conf === undefined ? [] : [`--conf=${conf}`])];
    const key = [`--id=${user}`, ...(keyring === undefined ? [] : [`--keyring=${keyring}`])];
    const advice = `the node's user needs the program ceph and the key of client.${user}, with the caps of docs/operating/fencing.md`;
    const command = ["ceph", ...key, "--format=json", ...common, ...(markDown ? RETRY_SOON : [])];
    const forStatus: Run = (...job) =>
      run(...job).then((ended) => (ended.failure ? ended : { ...ended, stdout: ended.stderr }));
    this.ceph = tool(run, command, timeoutMs, advice);
    this.cephStatus = tool(forStatus, command, timeoutMs, advice);
    this.cephConfs = (conf === undefined ? [quiet] : [quiet, common]).map((flags) =>
      tool(run, ["ceph-conf", ...flags], timeoutMs, advice),
    );
  }

  async fsid(): Promise<string> {
    return (await this.json(z.object({ fsid: z.string() }), "fsid")).fsid;
  }

  /** Of all file systems. A failed rank is not among them. */
  async ranks(): Promise<Rank[]> {
    return (await this.mdsMap()).ranks;
  }

  async mdsMap(): Promise<{ daemons: Mds[]; ranks: Rank[] }> {
    const { filesystems, standbys } = await this.json(FS_DUMP, "fs", "dump");
    const ranks = filesystems.flatMap(({ id, mdsmap }) =>
      Object.entries(mdsmap.up).map(([key, gid]) => {
        const mds = mdsmap.info[`gid_${gid}`];
        if (mds === undefined) throw notUnderstood("ceph", JSON.stringify(mdsmap));
        return { name: `mds.${mdsmap.fs_name}:${key.replace("mds_", "")}`, fileSystem: id, mds };
      }),
    );
    return {
      ranks,
      daemons: [...standbys, ...filesystems.flatMap(({ mdsmap }) => Object.values(mdsmap.info))],
    };
  }

  async monitors(): Promise<Daemon[]> {
    const { mons } = await this.json(MON_DUMP, "mon", "dump");
    return mons.map((mon) => ({
      name: `mon.${mon.name}`,
      ...endpointOf(mon.public_addrs.addrvec[0]?.addr ?? ""),
    }));
  }

  async osdsUp(): Promise<Daemon[]> {
    const { osds } = await this.json(OSD_DUMP, "osd", "dump");
    return osds
      .filter(({ up }) => up)
      .map((each) => ({ name: `osd.${each.osd}`, ...endpointOf(each.public_addr) }));
  }

  async callElection(monitor: Daemon): Promise<void> {
    await this.ceph("tell", monitor.name, "quorum", "enter");
  }

  /** Without the flag, the new primaries would wait for the read leases of these OSDs to expire. */
  async markDown(osds: readonly Daemon[]): Promise<void> {
    await this.ceph("osd", "down", ...osds.map(({ name }) => name), "--definitely-dead");
  }

  /** False if Ceph had removed this MDS before. */
  async fail({ gid }: Mds): Promise<boolean> {
    const command = ["mds", "fail", String(gid)];
    const status = await this.cephStatus(...command).catch((error: Error) => {
      // Newer versions want a confirmation while the MDS has a health warning. Older ones reject the flag.
      if (!error.message.includes("MDS_TRIM")) throw error;
      return this.cephStatus(...command, "--yes-i-really-mean-it");
    });
    return status.includes(`failed mds gid ${gid}`);
  }

  /** Tries the commands on a daemon that does not exist. A monitor checks the caps before the arguments. */
  async mayMarkDown(): Promise<boolean> {
    const may = (...words: string[]) =>
      this.ceph(...words, "no-such-daemon").then(
        () => true,
        (error: Error) => !/EACCES|EPERM/.test(error.message),
      );
    return (await may("osd", "down")) && may("mds", "fail");
  }

  /** Null if the client has none at this rank. */
  async sessionAt(rank: Rank, id: string): Promise<Session | null> {
    return (await this.sessionsAt(rank, `id=${id}`))[0] ?? null;
  }

  async sessionsAt(rank: Rank, ...filters: string[]): Promise<Session[]> {
    const sessions = await this.json(SESSIONS, "tell", rank.name, "client", "ls", ...filters);
    return sessions
      .filter(({ state }) => !ENDED.includes(state))
      .map((session) => {
        const { entity_id: user = "", pid = "" } = session.client_metadata ?? {};
        return { address: untyped(session.inst.split(" ").at(-1) ?? ""), user, pid };
      });
  }

  /** Whether a ceph-fuse of this host has `client_reconnect_stale`: on its command line, in ceph.conf or from the monitors. */
  async reconnects({ user, pid }: Session): Promise<boolean> {
    if (!/^\d+$/.test(pid)) return false;
    const [name, option] = [`client.${user}`, "client_reconnect_stale"];
    const [command = "", ...values] = await Promise.all(
      [
        readFile(`/proc/${pid}/cmdline`, "utf8"),
        ...this.cephConfs.map((cephConf) => cephConf(`--name=${name}`, "--show-config-value", option)),
        this.ceph("config", "get", name, option),
      ].map((source) => source.catch(() => "")),
    );
    const isOption = /--client[-_]reconnect[-_]stale(?![=\0](false|0)\b)/.test(command);
    return isOption || values.some((value) => /\btrue\b/.test(value));
  }

  async evictAt(rank: Rank, id: string): Promise<void> {
    await this.ceph("tell", rank.name, "client", "evict", `id=${id}`);
  }

  async isOn(rank: Rank, option: string): Promise<boolean> {
    const values = await this.json(
      z.record(z.string(), z.string()),
      "tell",
      rank.name,
      "config",
      "get",
      option,
    );
    return values[option] === "true";
  }

  /** False if the key lacks the cap for it. */
  async changeBlocklist(...words: string[]): Promise<boolean> {
    try {
      await this.ceph("osd", "blocklist", ...words);
      return true;
    } catch (error) {
      if ((error as Error).message.includes("EACCES")) return false;
      throw error;
    }
  }

  /** When the blocklist's entry for an address expires, in ms since the epoch; zero if there is none. */
  async blocklistedUntil(address: string): Promise<number> {
    // Some versions print two JSON arrays in a row.
    const entries = (await this.ceph("osd", "blocklist", "ls")).matchAll(
      /"addr":"([^"]*)","until":"([^"]*)"/g,
    );
    const [, , until = ""] = [...entries].find(([, listed = ""]) => untyped(listed) === address) ?? [];
    return Date.parse(until) || 0;
  }

  async json<T>(schema: z.ZodType<T>, ...words: string[]): Promise<T> {
    const text = await this.ceph(...words);
    try {
      return schema.parse(JSON.parse(text));
    } catch {
      throw notUnderstood("ceph", text);
    }
  }
}

/** Splits an address as Ceph prints it, such as `v1:10.0.0.3:0/99`. The host is empty if there is none. */
export function endpointOf(address: string): Endpoint {
  const [, host = "", port = 0] = /^\[?([\da-f.:]+)\]?:(\d+)(?:\/\d+)?$/.exec(untyped(address)) ?? [];
  return { host, port: Number(port) };
}

/** The blocklist ignores the messenger's version. */
const untyped = (address: string) => address.replace(/^(v1|v2|any):/, "");
