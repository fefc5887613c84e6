import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Callbacks, FORE_OR_BOTH, PATH_DOWN } from "../../protocols/nfs/callbacks.js";
import { Calls, NfsTalker, type Response, type Wire } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { LeanWorld } from "./world.js";

const DIAL_MS = 400;
const RETRY_US = 500_000;
const never = () => new Promise<never>(() => {});

/** A hard mount, which sends one request at a time. It stays with its node until that hangs up or loses its address. */
export class NfsMount {
  readonly talker: NfsTalker;
  readonly callbacks = new Callbacks();
  /** The flags of SEQUENCE that are no finding. */
  expectedFlags = 0;
  private nextDialUs = 0;
  private isOff = false;

  constructor(
    private readonly world: LeanWorld,
    private readonly process: SimProcess,
    private readonly place: number,
    private readonly prng: Prng,
    host?: string,
    boot?: number,
  ) {
    this.talker = new NfsTalker(() => this.dial(), host, boot);
  }

  /** As `NfsTalker.mount`, but through faults. Resolves with the share's filehandle. */
  async mount(): Promise<Buffer> {
    const { talker } = this;
    for (; ; await this.world.pause(RETRY_US)) {
      const [{ clientId, sequenceId }] = await talker.alone(ops.exchangeId(talker.host, talker.boot));
      const { status, results } = await talker.send([ops.createSession(clientId, sequenceId)]);
      if (["STALE_CLIENTID", "NOSPC", "DELAY"].includes(status)) continue;
      if (status !== "OK") throw new Violation("calls succeed", `CREATE_SESSION gives ${status}`);
      [{ sessionId: talker.sessionId }] = results as [{ sessionId: Buffer }];
      return (await this.ask(null, ops.lookup("demo"), ops.getfh)).results.at(-1) as Buffer;
    }
  }

  /** The host sends nothing more, not even the close of its connection. */
  powerOff(): void {
    this.isOff = true;
  }

  /** For operations that have to succeed, unless a lock is in their way. */
  async ask(fh: Buffer | null, ...operations: ops.Operation[]): Promise<Response> {
    const response = await this.send(fh, ...operations);
    const { status } = response;
    if (status === "OK" || status === "DENIED") return response;
    throw new Violation("calls succeed", `NFS operation ${operations[0]?.opcode} gives ${status}`);
  }

  /** `fh` null: the root. It waits for as long as the node says so, or the leader's disk is full. */
  async send(fh: Buffer | null, ...operations: ops.Operation[]): Promise<Response> {
    const { talker } = this;
    for (let sequence = talker.nextSequence(); ; await this.world.pause(RETRY_US)) {
      const response = await talker.send([sequence, fh ? ops.putfh(fh) : ops.putrootfh, ...operations]);
      const { status, results } = response;
      const [sequenced] = results as [{ flags: number }?];
      const flags = (sequenced?.flags ?? 0) & ~this.expectedFlags;
      if (flags === PATH_DOWN) await talker.send([ops.bindConnToSession(talker.sessionId, FORE_OR_BOTH)]);
      else if (flags) throw new Violation("calls succeed", `SEQUENCE has the flags ${flags}`);
      if (status !== "DELAY" && status !== "NOSPC") return response;
      // A SEQUENCE that fails leaves its slot as it was.
      if (results.length > 0) sequence = talker.nextSequence();
    }
  }

  private async dial(): Promise<Wire> {
    const { world, place, process } = this;
    await world.pause(this.nextDialUs - world.sim.nowUs);
    if (this.isOff) return never();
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
      call: (record) => {
        if (this.isOff) return never();
        link.send(record);
        return calls.expect(record).then((reply) => (this.isOff ? never() : reply));
      },
      close: link.close,
    };
  }
}
