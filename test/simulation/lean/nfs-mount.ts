import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Callbacks, FORE_OR_BOTH, PATH_DOWN } from "../../protocols/nfs/callbacks.js";
import { Calls, NfsTalker, type Response, type Wire } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { LeanWorld } from "./world.js";

const DIAL_MS = 400;
const RETRY_US = 500_000;

/** A hard mount, which sends one request at a time. It stays with its node until that hangs up or loses its address. */
export class NfsMount {
  readonly talker: NfsTalker;
  readonly callbacks = new Callbacks();
  /** The flags of SEQUENCE that are no finding. */
  expectedFlags = 0;
  private nextDialUs = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly process: SimProcess,
    private readonly place: number,
    private readonly prng: Prng,
    host?: string,
  ) {
    this.talker = new NfsTalker(() => this.dial(), host);
  }

  async ask(fh: Buffer, operation: ops.Operation): Promise<Response> {
    const { talker } = this;
    for (let sequence = talker.nextSequence(); ; await this.world.pause(RETRY_US)) {
      const response = await talker.send([sequence, ops.putfh(fh), operation]);
      const { status, results } = response;
      const [sequenced] = results as [{ flags: number }?];
      const flags = (sequenced?.flags ?? 0) & ~this.expectedFlags;
      if (flags === PATH_DOWN) await talker.send([ops.bindConnToSession(talker.sessionId, FORE_OR_BOTH)]);
      else if (flags) throw new Violation("calls succeed", `SEQUENCE has the flags ${flags}`);
      if (status === "OK" || status === "DENIED") return response;
      if (status !== "DELAY")
        throw new Violation("calls succeed", `NFS operation ${operation.opcode} gives ${status}`);
      // A SEQUENCE that fails leaves its slot as it was.
      if (results.length > 0) sequence = talker.nextSequence();
    }
  }

  private async dial(): Promise<Wire> {
    const { world, place, process } = this;
    await world.pause(this.nextDialUs - world.sim.nowUs);
    this.nextDialUs = world.sim.nowUs + 2 * RETRY_US;
    const address = this.prng.pick(world.addresses);
    const calls: Calls = new Calls((call) => this.callbacks.serve(call, (reply) => link?.send(reply)));
    const here = { send: (bytes: Buffer) => calls.framer.take(bytes), close: () => calls.end() };
    const link = await world.streams
      .openSocket(place, process, address, DIAL_MS, here, "nfs")
      .catch(() => null);
    if (link === null) return this.dial();
    if (this.talker.connects > 1) world.sim.tally.situation("NFS client reconnected");
    const followAddress = (): void => {
      if (world.addresses.includes(address)) world.sim.after(RETRY_US, followAddress);
      else link.close();
    };
    followAddress();
    return {
      call(record) {
        link.send(record);
        return calls.expect(record);
      },
      close: link.close,
    };
  }
}
