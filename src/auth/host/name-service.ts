/** The host's name service (NSS), through getent(1). Unlike a call of the C library, a program can be ended when it hangs. */
import type { PosixIds } from "../identity.js";

/** Runs a program without a shell. `failure` is empty after exit code 0. */
type Run = (
  command: readonly string[],
  timeoutMs: number,
) => Promise<{ readonly failure: string; readonly stdout: string; readonly exitCode?: number }>;

/** For each program. */
export const LOOKUP_TIMEOUT_MS = 5_000;

/**
 * A lookup fails with a reason for operators. "Not found" is such a reason, and proves nothing: winbind and SSSD say the
 * same while they are stopped or offline.
 */
export class NameService {
  constructor(
    private readonly run: Run,
    private readonly hasWinbind: boolean,
  ) {}

  /** What id(1) prints for a name or a uid. `sid` is the account that the name has to mean, if that is known. */
  async user(user: string, sid = ""): Promise<PosixIds> {
    const [name = "", , uid, primary] = (await this.getent("passwd", user)).split(":");
    const ids = { uid: idOf(uid), gid: idOf(primary) };
    const groups = (await this.getent("initgroups", name)).slice(name.length).match(/\S+/g) ?? [];
    if (groups.length === 0 && /[\\@]/.test(user + name)) await this.checkNoGroups(name);
    if (sid !== "" && this.hasWinbind) await this.checkSid(user, sid);
    return { ...ids, gids: [...new Set([ids.gid, ...groups.map(idOf)])].sort((a, b) => a - b) };
  }

  /** A user or group by name or number; a user has a primary `gid`. Null if the lookup fails. */
  async owner(
    kind: "user" | "group",
    key: string,
  ): Promise<{ name: string; id: number; gid?: number } | null> {
    try {
      const [name = "", , id, gid] = (await this.getent(kind === "user" ? "passwd" : kind, key)).split(":");
      return { name, id: idOf(id), ...(kind === "user" && { gid: idOf(gid) }) };
    } catch {
      return null;
    }
  }

  /**
   * getgrouplist(3) reports no errors, so an empty list may be an outage. With winbind it is one, since winbind lists the primary
   * group too. SSSD does not, so its list counts if it still knows the user afterwards.
   */
  private async checkNoGroups(name: string): Promise<void> {
    if (name.includes("\\") || (this.hasWinbind && !name.includes("@"))) throw new Error("no groups found");
    await this.getent("passwd", name);
  }

  /** A ticket, or winbind's cache, may be older than a rename that has given the name to another person. */
  private async checkSid(name: string, sid: string): Promise<void> {
    const { failure, stdout } = await this.run(["wbinfo", `--name-to-sid=${name}`], LOOKUP_TIMEOUT_MS);
    if (failure !== "") throw new Error(`wbinfo ${failure}`);
    if (!stdout.startsWith(`${sid} `)) throw new Error("the name belongs to another account");
  }

  private async getent(database: string, key: string): Promise<string> {
    if (!/^\P{Cc}{1,1024}$/u.test(key)) throw new Error("not a valid name");
    const { failure, stdout, exitCode } = await this.run(["getent", "--", database, key], LOOKUP_TIMEOUT_MS);
    if (failure === "") return stdout;
    throw new Error(exitCode === 2 ? "not found" : `getent ${failure}`);
  }
}

/** winbind prints 4294967295 for an id that it cannot map. */
function idOf(text = ""): number {
  if (/^\d+$/.test(text) && Number(text) < 0xffff_ffff) return Number(text);
  throw new Error(`getent printed ${JSON.stringify(text.slice(0, 20))} in place of an id`);
}
