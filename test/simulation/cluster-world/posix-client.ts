import { access } from "../../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { ClusterWorld } from "./cluster-world.js";
import type { ProtocolClient } from "./protocol-client.js";
import { RandomProgram } from "./random-program.js";

const [SHARE, PATH] = ["ca", "posix-ranges"];
/** The file that POSIX clients lock, beside clients of the library. */
export const POSIX_FILE = `${SHARE}:/${PATH}`;
const BYTES = 10;
const SHARES_ALL = { read: true, write: true, delete: true };

/** None of these can be right for this client, whatever fails: it knows all that it has. */
const WRONG: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.FILE_CLOSED,
  ErrorCode.PRECONDITION_FAILED,
  ErrorCode.REQUEST_MISMATCH,
  ErrorCode.SEQUENCE_MISORDERED,
  ErrorCode.ACCESS_DENIED,
  ErrorCode.INVALID_PARAMETER,
  ErrorCode.INTERNAL,
]);

/** A process of the client, which is both an open owner and a lock owner. */
interface Process {
  readonly holder: string;
  open: v1.IOpenReply | null;
}

/**
 * A client with a POSIX session, as an NFS front end drives it (semantics.md P1 to P3). It changes nodes at will, also while a
 * call is in flight, and then asks what became of that call. Now and then it reboots.
 */
export class PosixClient extends RandomProgram {
  readonly name = null;
  private readonly processes: Process[];
  private session: v1.ISessionInfo | null = null;
  private sequence = 0;
  private isStopped = false;

  constructor(
    world: ClusterWorld,
    protected readonly client: ProtocolClient,
    prng: Prng,
  ) {
    super([20_000, 60_000], world, prng);
    this.processes = [1, 2].map((n) => ({ holder: `${client.identity.name}.${n}`, open: null }));
  }

  override stop(): void {
    super.stop();
    this.isStopped = true;
  }

  protected async startOver(): Promise<void> {
    for (const process of this.processes) this.forget(process);
    this.session = null;
    this.client.leave();
  }

  protected async step(): Promise<void> {
    const process = this.prng.pick(this.processes);
    const dice = this.prng.below(100);
    if (dice < 1) return this.startOver();
    // The node that it leaves does not notice.
    if (dice < 10 && this.session !== null) this.client.desert();
    if (process.open === null || dice < 20) await this.open(process);
    else if (dice < 25) await this.downgrade(process, process.open);
    else if (dice < 30) await this.close(process, process.open);
    else if (dice < 80) await this.lock(process, process.open, dice >= 60);
    else await this.touch(process, process.open);
  }

  private forget(process: Process): void {
    this.world.locks.gone(process.holder);
    process.open = null;
  }

  private async open(process: Process): Promise<void> {
    const { open } = await this.once({
      open: {
        share: SHARE,
        path: PATH,
        desiredAccess: this.prng.pick([access.readData, access.readData | access.writeData]),
        shareMode: SHARES_ALL,
        disposition: v1.Disposition.OPEN_IF,
        kind: v1.HandleKind.PERSISTENT,
        handleId: this.prng.bytes(16),
        openOwner: Buffer.from(process.holder),
      },
    });
    if (open && process.open) this.world.sim.tally.situation("POSIX: opened again");
    if (open) this.counted(process, open);
  }

  private async downgrade(process: Process, open: v1.IOpenReply): Promise<void> {
    const mode = { desiredAccess: access.readData, shareMode: SHARES_ALL };
    const response = await this.once({ downgrade: { ...guardOf(open), ...mode } });
    if (response.open) this.counted(process, response.open);
  }

  private counted(process: Process, open: v1.IOpenReply): void {
    const next = (process.open?.openSequence ?? 0) + 1;
    if (open.openSequence !== next)
      throw new Violation(
        "exactly once",
        `${process.holder} got open sequence ${open.openSequence}, not ${next}`,
      );
    process.open = open;
  }

  private async close(process: Process, open: v1.IOpenReply): Promise<void> {
    this.forget(process);
    const { error } = await this.once({ close: guardOf(open) });
    if (error) throw HoldfastError.fromDetail(error);
  }

  /** The checker is told byte by byte, so that it needs to know nothing of splits and merges. */
  private async lock({ holder }: Process, open: v1.IOpenReply, unlock: boolean): Promise<void> {
    const { locks, sim } = this.world;
    const offset = this.prng.below(BYTES);
    const length = this.prng.below(Math.min(4, BYTES - offset) + 1);
    const exclusive = mayWrite(open) && this.prng.chance(0.5);
    const bytes = Array.from({ length: length || BYTES - offset }, (_, i) => ({
      start: offset + i,
      end: offset + i + 1,
    }));
    const release = () => bytes.forEach((byte) => locks.releasing(POSIX_FILE, holder, byte));
    if (unlock || !exclusive) release();
    const lock = { owner: Buffer.from(holder), offset, length, exclusive };
    const { error } = await this.once({ posixLock: { handle: open.handle ?? null, lock, unlock } });
    if (error?.code === ErrorCode.LOCK_NOT_GRANTED) sim.tally.situation("POSIX: lock refused");
    if (error || unlock) return;
    release();
    for (const byte of bytes) this.world.guard(() => locks.granted(POSIX_FILE, holder, byte, exclusive));
  }

  /** Only the locks of other protocols stop it, and those that are held all the while must. */
  private async touch({ holder }: Process, open: v1.IOpenReply): Promise<void> {
    const { locks, sim } = this.world;
    await this.attach();
    const [offset, write] = [this.prng.below(BYTES), mayWrite(open)];
    const against = locks.against(POSIX_FILE, holder, { start: offset, end: offset + 1 }, write);
    const at = { handle: open.handle ?? null, offset };
    const { error } = await this.ask(
      write ? { write: { ...at, data: Uint8Array.of(1) } } : { read: { ...at, length: 1 } },
    );
    if (error) return this.client.leave();
    for (const lock of against.filter((each) => locks.isHeld(POSIX_FILE, each))) {
      if (!lock.holder.startsWith("posix"))
        throw new Violation(
          "locks hold for I/O",
          `${holder} got at byte ${offset}, which ${lock.holder} holds`,
        );
      sim.tally.situation("POSIX: I/O passed an advisory lock");
    }
  }

  /** Sends a call until the cluster has a response to it. */
  protected async once(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    const request = { slot: 0, sequence: ++this.sequence };
    for (let replay = false; ; replay = true) {
      await this.attach();
      if (replay) {
        const { resolve } = await this.ask({ resolve: { request } });
        if (resolve?.response) {
          this.world.sim.tally.situation(`POSIX: lost response to ${Object.keys(body).join()} found`);
          return this.checked(resolve.response);
        }
        if (!resolve) {
          this.client.leave();
          continue;
        }
      }
      const sent = this.ask(body, { request, replay });
      if (!replay && this.prng.chance(0.1)) await this.world.pause(this.prng.exponential(2_000));
      else {
        const response = await sent;
        if (!response.error || response.error.code === ErrorCode.LOCK_NOT_GRANTED) return response;
        await this.world.pause(20_000);
      }
      sent.catch((error: unknown) => this.world.fail(error));
      this.client.desert();
    }
  }

  protected async ask(...call: Parameters<ProtocolClient["ask"]>): Promise<v1.IFileResponse> {
    return this.checked(await this.client.ask(...call));
  }

  private checked(response: v1.IFileResponse): v1.IFileResponse {
    const { code, message } = response.error ?? {};
    if (code && WRONG.has(code))
      throw new Violation("POSIX session", `${this.client.identity.name} got ${ErrorCode[code]}: ${message}`);
    return response;
  }

  protected async attach(): Promise<void> {
    const { client, world } = this;
    while (!client.connected) {
      if (this.isStopped) throw new HoldfastError(ErrorCode.CANCELLED, "the program has stopped");
      const before = client.info?.owner?.node;
      const error = await (this.session ? client.resume(this.session) : client.open());
      if (error?.code === ErrorCode.UNKNOWN_SESSION && this.session)
        throw new Violation(
          "POSIX session",
          `${client.identity.name} has lost its session: ${error.message}`,
        );
      if (error) await world.pause(30_000);
      else if (!this.session) this.session = client.info;
      else if (client.info?.owner?.node !== before)
        world.sim.tally.situation("POSIX: session followed its client");
    }
  }
}

function guardOf({ handle, openSequence }: v1.IOpenReply): v1.ICloseRequest {
  return { handle: handle ?? null, ifOpenSequence: openSequence ?? 0 };
}

function mayWrite({ grantedAccess }: v1.IOpenReply): boolean {
  return ((grantedAccess ?? 0) & access.writeData) !== 0;
}
