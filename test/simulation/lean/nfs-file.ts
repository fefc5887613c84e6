import type { ByteRange } from "../../../src/client/index.js";
import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Calls, NfsTalker, type OpenFile, type Response, type Wire } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { LeanWorld } from "./world.js";

const DIAL_MS = 400;
const RETRY_US = 500_000;

/** An open file of a hard mount. It has no timeout: it stays with its node until that hangs up or loses its address. */
export class NfsFile {
  private readonly talker = new NfsTalker(() => this.dial());
  private file!: OpenFile;
  private lockId = ops.ANONYMOUS;
  private nextDialUs = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly process: SimProcess,
    private readonly place: number,
    private readonly prng: Prng,
  ) {}

  async open(name: string): Promise<this> {
    await this.talker.mount();
    this.file = await this.talker.open(name);
    return this;
  }

  async tryLock(range: ByteRange): Promise<boolean> {
    const { status, results } = await this.ask(ops.lock(this.file.stateid, rangeOf(range)));
    if (status === "OK") this.lockId = results.at(-1) as Buffer;
    return status === "OK";
  }

  async unlock(range: ByteRange): Promise<void> {
    await this.ask(ops.unlock(this.lockId, rangeOf(range)));
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const { results } = await this.ask(ops.read(this.file.stateid, offset, length));
    return (results.at(-1) as { data: Buffer }).data;
  }

  async write(offset: number, data: Uint8Array): Promise<void> {
    await this.ask(ops.write(this.file.stateid, offset, Buffer.from(data)));
  }

  private async ask(operation: ops.Operation): Promise<Response> {
    const { talker } = this;
    for (let sequence = talker.nextSequence(); ; await this.world.pause(RETRY_US)) {
      const response = await talker.send([sequence, ops.putfh(this.file.fh), operation]);
      const { status, results } = response;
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
    const calls = new Calls();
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

function rangeOf({ offset, length }: ByteRange): ops.Range {
  return { offset: BigInt(offset), length: BigInt(length) };
}
