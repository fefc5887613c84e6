import { z } from "zod";
import { parseAddress } from "../../wire/address.js";
import type { NodeConfig } from "../config.js";
import type { Run } from "./program.js";
import { notUnderstood, type Tool, tool } from "./storage-fence.js";

export type CephSettings = NonNullable<NodeConfig["fence"]["ceph"]>;

/** The caps of the fence's key. The MDS takes `tell` only with `allow *`. */
export const CEPH_CAPS = ["mon", 'allow r, allow command "osd blocklist"', "mds", "allow *"] as const;
/** The same for a shell. */
export const CEPH_CAPS_QUOTED = `mon '${CEPH_CAPS[1]}' mds '${CEPH_CAPS[3]}'`;

/** A rank that an MDS holds. */
export interface Rank {
  /** As `tell` takes it. */
  readonly name: string;
  readonly fileSystem: number;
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
const SESSIONS = z.array(z.object({ state: z.string(), inst: z.string() }));
/** The MDS takes no request from a session in these states. */
const ENDED = ["closing", "killing", "closed"];

/** The commands of `ceph` that the fence uses. */
export class CephCli {
  private readonly ceph: Tool;

  constructor({ user, conf, keyring }: CephSettings, run: Run, timeoutMs: number) {
    this.ceph = tool(
      run,
      [
        ...["ceph", `--id=${user}`, "--format=json", "--admin-socket=", "--log-file="],
        ...(conf === undefined ? [] : [`--conf=${conf}`]),
        ...(keyring === undefined ? [] : [`--keyring=${keyring}`]),
      ],
      timeoutMs,
      `the node's user needs the program ceph and the key of client.${user}, with the caps of docs/fencing.md`,
    );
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

  /** The address of a client, with its nonce; null if it has no session at this rank. */
  async sessionAt(rank: Rank, id: string): Promise<string | null> {
    const sessions = await this.json(SESSIONS, "tell", rank.name, "client", "ls", `id=${id}`);
    const inst = sessions.find(({ state }) => !ENDED.includes(state))?.inst;
    return inst === undefined ? null : untyped(inst.split(" ").at(-1) ?? "");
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

  private async json<T>(schema: z.ZodType<T>, ...words: string[]): Promise<T> {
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
