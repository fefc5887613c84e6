import type { Session } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import { limits } from "../../../src/wire/limits.js";
import { STATE_REVOKED, WITH_BACK_CHANNEL } from "../../protocols/nfs/callbacks.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { NfsMount } from "./nfs-mount.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

const NAME = "unreturned";
const READ_EVERY_US = 250_000;

/** An NFS client that never returns its delegation and keeps reading the file, and a library client that writes it. */
export class UnwillingHolder {
  private isWritten = false;

  constructor(
    private readonly world: LeanWorld,
    private readonly mount: NfsMount,
  ) {}

  async start(writer: Session): Promise<this> {
    const { world, mount } = this;
    mount.expectedFlags = STATE_REVOKED;
    await mount.talker.mount("demo", WITH_BACK_CHANNEL);
    const fh = await mount.talker.put(NAME, "old");
    const open = ops.open(null, { access: ops.READ | ops.WANT_DELEGATION });
    const { stateid, delegation } = await mount.talker.on(fh, open);
    // A cluster that has just started may not have its version yet.
    this.isWritten = delegation === null;
    if (this.isWritten) return this;
    world.follow(this.write(writer));
    world.follow(this.stayBusy(fh, stateid));
    return this;
  }

  heldUp(): string[] {
    return this.isWritten ? [] : ["a write still waits for a delegation that is not returned"];
  }

  private async write(session: Session): Promise<void> {
    const { sim } = this.world;
    const beganUs = sim.nowUs;
    const handle = await whenSpace(this.world, () => session.open(`demo:/${NAME}`));
    // The clocks of the nodes run at their own rates.
    if (sim.nowUs - beganUs < 0.9 * limits.nfsRecallMs * 1000)
      throw new Violation("stale cache", "a delegation was revoked before its time");
    await handle.write(0, Buffer.from("new"));
    await handle.close();
    this.isWritten = true;
    sim.tally.situation("NFS delegation revoked");
  }

  private async stayBusy(fh: Buffer, stateid: Buffer): Promise<void> {
    for (; !this.isWritten; await this.world.pause(READ_EVERY_US))
      await this.mount.ask(fh, ops.read(stateid));
  }
}
