import { readFile } from "node:fs/promises";
import { z } from "zod";
import { parseAddress } from "../wire/address.js";
import type { Run } from "./program.js";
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

/** A rank that an MDS holds. */
export interface Rank {
  /** As `tell` takes it. */
  readonly name: string;
  readonly fileSystem: number;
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

const FS_DUMP = z.object({
  standbys: z.array(z.object({ addr: z.string() })),
  filesystems: z.array(
    z.object({
      id: z.number(),
      mdsmap: z.object({
        fs_name: z.string(),
        up: z.record(z.string(), z.number()),
        info: z.record(z.string(), z.object({ addr: z.string() })),
      }),
    }),
  ),
});
const MON_DUMP = z.object({ mons: z.array(z.object({ addr: z.string() })) });
const OSD_DUMP = z.object({ osds: z.array(z.object({ public_addr: z.string() })) });
const METADATA = z.object({ entity_id: z.string().default(""), pid: z.string().default("") });
const SESSIONS = z.array(
  z.object({ state: z.string(), inst: z.string(), client_metadata: METADATA.optional() }),
);
/** The MDS takes no request from a session in these states. */
const ENDED = ["closing", "killing", "closed"];

/** The commands of `ceph` that the fence uses. */
export class CephCli {
  private readonly ceph: Tool;
  private readonly cephConf: Tool;

  constructor({ user, conf, keyring }: CephSettings, run: Run, timeoutMs: number) {
    const common = ["--admin-socket=", "--log-file=", ...(conf === undefined ? [] : [`--conf=${conf}`])];
    const key = [`--id=${user}`, ...(keyring === undefined ? [] : [`--keyring=${keyring}`])];
    const advice = `the node's user needs the program ceph and the key of client.${user}, with the caps of docs/operating/fencing.md`;
    this.ceph = tool(run, ["ceph", ...key, "--format=json", ...common], timeoutMs, advice);
    this.cephConf = tool(run, ["ceph-conf", ...common], timeoutMs, advice);
  }

  async fsid(): Promise<string> {
    return (await this.json(z.object({ fsid: z.string() }), "fsid")).fsid;
  }

  /** Of all file systems. A failed rank is not among them. */
  async ranks(): Promise<Rank[]> {
    return (await this.json(FS_DUMP, "fs", "dump")).filesystems.flatMap(({ id, mdsmap }) =>
      Object.keys(mdsmap.up).map((key) => ({
        name: `mds.${mdsmap.fs_name}:${key.replace("mds_", "")}`,
        fileSystem: id,
      })),
    );
  }

  /** The IP addresses of the monitors, MDS daemons and OSDs. */
  async servers(): Promise<string[]> {
    const { mons } = await this.json(MON_DUMP, "mon", "dump");
    const { osds } = await this.json(OSD_DUMP, "osd", "dump");
    const { filesystems, standbys } = await this.json(FS_DUMP, "fs", "dump");
    const daemons = [
      ...mons,
      ...standbys,
      ...filesystems.flatMap(({ mdsmap }) => Object.values(mdsmap.info)),
    ];
    return [...daemons.map(({ addr }) => addr), ...osds.map((osd) => osd.public_addr)].flatMap(
      (address) => parseAddress(untyped(address).replace(/\/\d+$/, ""))?.host ?? [],
    );
  }

  /** Null if the client has none at this rank. */
  async sessionAt(rank: Rank, id: string): Promise<Session | null> {
    const sessions = await this.json(SESSIONS, "tell", rank.name, "client", "ls", `id=${id}`);
    const session = sessions.find(({ state }) => !ENDED.includes(state));
    if (session === undefined) return null;
    const { entity_id: user = "", pid = "" } = session.client_metadata ?? {};
    return { address: untyped(session.inst.split(" ").at(-1) ?? ""), user, pid };
  }

  /** Whether a ceph-fuse of this host has `client_reconnect_stale`: on its command line, in ceph.conf or from the monitors. */
  async reconnects({ user, pid }: Session): Promise<boolean> {
    if (!/^\d+$/.test(pid)) return false;
    const [name, option] = [`client.${user}`, "client_reconnect_stale"];
    const [command = "", ...values] = await Promise.all(
      [
        readFile(`/proc/${pid}/cmdline`, "utf8"),
        this.cephConf(`--name=${name}`, "--show-config-value", option),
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

/** The blocklist ignores the messenger's version. */
const untyped = (address: string) => address.replace(/^(v1|v2|any):/, "");
