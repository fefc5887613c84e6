import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import type { FileCall } from "../../checkers/file-system-model.js";
import { NAMES_DIRECTORY, type NameHistory } from "../../checkers/name-client.js";
import * as ops from "../../protocols/nfs/operations.js";
import { NfsMount } from "./nfs-mount.js";
import { note } from "./node.js";
import type { LeanWorld } from "./world.js";

const HOST = "rebooting";
const NAMES = ["a", "b", "c"];
/** The mean time for which a host that crashes while it boots has been up. */
const CRASH_AFTER_US = 300_000;

const ERRORS: Readonly<Record<string, ErrorCode>> = {
  NOENT: ErrorCode.OBJECT_NAME_NOT_FOUND,
  EXIST: ErrorCode.OBJECT_NAME_COLLISION,
  NOTEMPTY: ErrorCode.DIRECTORY_NOT_EMPTY,
  ISDIR: ErrorCode.FILE_IS_A_DIRECTORY,
  NOTDIR: ErrorCode.NOT_A_DIRECTORY,
  IO: ErrorCode.STORAGE_FAILED,
  ACCESS: ErrorCode.ACCESS_DENIED,
  FILE_OPEN: ErrorCode.SHARING_VIOLATION,
  SHARE_DENIED: ErrorCode.SHARING_VIOLATION,
};

/** An NFS client that changes the contended names, and reboots. Each boot has to get the lock that the one before has held. */
export class NfsHost {
  private mount!: NfsMount;
  private directory!: Buffer;
  private boots = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly process: SimProcess,
    private readonly place: number,
    private readonly prng: Prng,
    private readonly history: NameHistory,
    private readonly number: number,
  ) {}

  async boot(): Promise<void> {
    const mount = this.newMount();
    const root = await mount.mount();
    const last = async <T>(fh: Buffer, ...operations: ops.Operation[]) =>
      (await mount.ask(fh, ...operations)).results.slice(-2) as T;
    [, this.directory] = await last<[unknown, Buffer]>(root, ops.lookup(NAMES_DIRECTORY), ops.getfh);
    const open = ops.open(HOST, { create: "unchecked" });
    const [{ stateid }, fh] = await last<[{ stateid: Buffer }, Buffer]>(root, open, ops.getfh);
    if ((await mount.ask(fh, ops.lock(stateid))).status !== "OK")
      throw new Violation("a reboot ends the former boot", `boot ${this.boots} does not get the host's lock`);
  }

  /** The host crashes a second time while it mounts. */
  async reboot(): Promise<void> {
    this.world.sim.tally.fault("NFS client rebooted");
    this.world.follow(this.newMount().mount());
    await this.world.pause(this.prng.exponential(CRASH_AFTER_US));
    await this.boot();
  }

  step(): Promise<unknown> {
    const [path, to] = this.prng.shuffle(NAMES) as [string, string];
    const id = this.history.newId();
    const [call, ...operations] = this.prng.pick<[FileCall, ...ops.Operation[]]>([
      [{ op: "make", path, id, kind: "directory" }, ops.mkdir(path)],
      [{ op: "remove", path, what: "any" }, ops.remove(path)],
      [{ op: "remove", path, what: "any" }, ops.remove(path)],
      [{ op: "rename", path, to, replace: true, posix: true }, ops.savefh, ops.rename(path, to)],
    ]);
    return this.history.record(this.number, call, async () => {
      const { status } = await this.mount.send(this.directory, ...operations);
      if (status === "OK") return;
      const code = ERRORS[status];
      throw code
        ? new HoldfastError(code, status)
        : new Violation("calls succeed", `NFS ${call.op} gives ${status}`);
    });
  }

  private newMount(): NfsMount {
    if (this.boots > 0) this.mount.powerOff();
    note(this.world.sim, `the NFS host begins boot ${++this.boots}`);
    this.mount = new NfsMount(this.world, this.process, this.place, this.prng, HOST, this.boots);
    return this.mount;
  }
}
