import { HostIds, type HostIdsParts } from "../../src/auth/host/host-ids.js";
import { NameService } from "../../src/auth/host/name-service.js";
import type { Outcome } from "../../src/fence/program.js";
import { sleep } from "../../src/runtime/wait.js";

interface HostUser {
  readonly name: string;
  readonly uid: number;
  readonly gids: readonly number[];
  readonly sid?: string;
}

/** A node's `HostIds` above imitations of getent and wbinfo. Every user's primary gid is 513. */
export class NameHost {
  /** `stopped`: nothing is found. */
  state: "up" | "stopped" | "hung" = "up";
  peers: NameHost[] = [];
  programsRun = 0;
  readonly ids: HostIds;

  constructor(
    readonly node: string,
    private readonly runtime: HostIdsParts["runtime"],
    public users: readonly HostUser[],
  ) {
    this.ids = new HostIds({
      runtime,
      nameService: new NameService((command, timeoutMs) => this.run(command, timeoutMs), true),
      askPeers: (query) =>
        Promise.all(this.peers.map(async (peer) => ({ node: peer.node, ...(await peer.ids.lookUp(query)) }))),
    });
  }

  private async run(
    [program, flag = "", database, key]: readonly string[],
    timeoutMs: number,
  ): Promise<Omit<Outcome, "stderr">> {
    this.programsRun += 1;
    if (this.state === "hung") {
      await sleep(this.runtime.scheduler, timeoutMs);
      return { failure: "timed out", stdout: "" };
    }
    const user = this.users.find(({ name, uid }) =>
      [name, `${uid}`].includes(key ?? flag.split("=")[1] ?? ""),
    );
    if (user === undefined || this.state === "stopped")
      return { failure: "ended with exit code 2", stdout: "", exitCode: 2 };
    const { name, uid, gids, sid } = user;
    if (program === "wbinfo") return { failure: "", stdout: `${sid} SID_USER (1)\n` };
    const line =
      database === "passwd" ? `${name}:*:${uid}:513::/:/bin/false` : [name.padEnd(21), ...gids].join(" ");
    return { failure: "", stdout: `${line}\n` };
  }
}
