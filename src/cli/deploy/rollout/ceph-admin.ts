/** What `deploy` asks of Ceph, on a machine that has the admin key. That key never leaves its machine. */
import type { CephSettings } from "../../../fence/ceph-cli.js";
import { usageError } from "../../usage-error.js";
import { keyCreation } from "../ceph-setup.js";
import { type Shell, succeed, word } from "./shell.js";

const ceph = (...words: string[]) => `ceph --connect-timeout=20 ${words.map(word).join(" ")}`;

export class CephAdmin {
  private constructor(
    readonly shell: Shell,
    private readonly fileSystems: readonly string[],
  ) {}

  /** The first of these machines on which `ceph` has the admin's rights. With `isNamed`, the only one must have them. */
  static async find(shells: readonly Shell[], isNamed: boolean): Promise<CephAdmin | undefined> {
    const script = `${ceph("auth", "get", "client.admin")} >/dev/null\n${ceph("fs", "ls", "--format=json")}`;
    for (const shell of shells) {
      const { ok, stdout } = await (isNamed
        ? succeed(shell, "use Ceph's admin key", script)
        : shell.run(script));
      if (!ok) continue;
      const names = (JSON.parse(stdout) as { name: string }[]).map(({ name }) => name);
      return new CephAdmin(shell, names);
    }
    return undefined;
  }

  /** The file system that `--ceph-fs` names, or the only one. */
  fileSystem(named: string | undefined): string {
    const [only, ...others] = this.fileSystems.filter((name) => named === undefined || name === named);
    if (only !== undefined && others.length === 0) return only;
    if (this.fileSystems.length === 0)
      throw usageError("Ceph has no file system", "ceph fs volume create cephfs");
    throw usageError(
      named === undefined ? "Ceph has several file systems" : `Ceph has no file system ${named}`,
      `name one with --ceph-fs: ${this.fileSystems.join(", ")}`,
    );
  }

  minimalConf(): Promise<string> {
    return this.#ask("read Ceph's configuration", ceph("config", "generate-minimal-conf"));
  }

  mountKey(id: string, fileSystem: string): Promise<string> {
    return this.#key(id, ["fs", "authorize", fileSystem, `client.${id}`, "/", "rwps"]);
  }

  fenceKey(settings: CephSettings): Promise<string> {
    return this.#key(settings.user, keyCreation(settings));
  }

  /** A key that exists keeps its caps. */
  #key(id: string, creation: readonly string[]): Promise<string> {
    const script = `${ceph("auth", "get", `client.${id}`)} 2>/dev/null || ${ceph(...creation)}`;
    return this.#ask(`create the Ceph key client.${id}`, script);
  }

  async #ask(task: string, script: string): Promise<string> {
    return (await succeed(this.shell, task, script)).stdout;
  }
}
