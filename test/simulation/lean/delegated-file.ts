import type { Session } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import { WITH_BACK_CHANNEL } from "../../protocols/nfs/callbacks.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { NfsMount } from "./nfs-mount.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

const NAME = "delegated";
const POLL_US = 50_000;
const RENEW_US = 1_000_000;

/** A file that an NFS client keeps delegated whenever it can, and that a library client opens and writes. */
export class DelegatedFile {
  private held: { readonly stateid: Buffer; isRecalled: boolean } | null = null;
  private isWanted = true;
  private writes = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly mount: NfsMount,
  ) {}

  async start(): Promise<this> {
    const { talker, callbacks } = this.mount;
    callbacks.onRecall = (stateid) => {
      if (!this.held?.stateid.equals(stateid)) return false;
      this.held.isRecalled = true;
      this.world.sim.tally.situation("NFS delegation recalled");
      return true;
    };
    await talker.mount("demo", WITH_BACK_CHANNEL);
    this.world.follow(this.hold(await talker.put(NAME, "0")));
    return this;
  }

  async write(session: Session): Promise<void> {
    const handle = await whenSpace(this.world, () => session.open(`demo:/${NAME}`));
    await handle.write(0, Buffer.from(`${this.writes + 1}`));
    this.writes += 1;
    if (this.held !== null) throw new Violation("stale cache", "a file was written while it is delegated");
    await handle.close();
    this.isWanted = true;
  }

  private async hold(fh: Buffer): Promise<never> {
    const { world, mount } = this;
    for (let renewUs = 0; ; await world.pause(POLL_US)) {
      if (this.held?.isRecalled) {
        const { stateid } = this.held;
        this.held = null;
        await mount.ask(fh, ops.delegreturn(stateid));
      } else if (this.isWanted && this.held === null) await this.read(fh);
      else if (world.sim.nowUs > renewUs) {
        await mount.ask(fh, ops.getfh);
        renewUs = world.sim.nowUs + RENEW_US;
      }
    }
  }

  private async read(fh: Buffer): Promise<void> {
    const { mount } = this;
    const ask = async <T>(file: Buffer, operation: ops.Operation<T>) =>
      (await mount.ask(file, operation)).results.at(-1) as T;
    this.isWanted = false;
    const access = ops.READ | ops.WANT_DELEGATION;
    const { stateid, delegation } = await ask(mount.talker.root, ops.open(NAME, { access }));
    if (delegation !== null) {
      this.held = { stateid: delegation.stateid, isRecalled: false };
      const text = (await ask(fh, ops.read(delegation.stateid))).data.toString();
      if (Number(text) !== this.writes)
        throw new Violation("stale cache", `a delegation covers "${text}" after ${this.writes} writes`);
    }
    await ask(fh, ops.close(stateid));
  }
}
