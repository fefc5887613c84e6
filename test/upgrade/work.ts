import assert from "node:assert/strict";
import { askAny, askInTurn } from "../../src/admin/ask.js";
import type { Handle, HoldfastError, ResumeKeys, Session } from "../../src/client/index.js";
import type { v1 } from "../../src/wire/index.js";
import { until } from "../until.js";

/** `holdfast/client`, of whatever program. */
export type ClientLibrary = typeof import("../../src/client/index.js");

const CALL_MS = 30_000;
const KEPT_MS = 300_000;
/** What is left behind for so long runs out while the others work. */
const SHORT_MS = 1_000;
const READ_WRITE_HANDLE = 7;
const WITHIN_MS = 30_000;

const bytes = (text: string) => new TextEncoder().encode(text);
const RANGE = { offset: 10, length: 5 };

interface Kept {
  readonly session: Session;
  readonly locked: Handle;
  /** All that `begin` has opened. */
  readonly handles: readonly Handle[];
  readonly keys: ResumeKeys;
  readonly epoch: number;
}

/** What clients do to a cluster, so that nearly every kind of command gets into its log. `name` keeps two of them apart. */
export class Work {
  private kept: Kept | null = null;
  private rounds = 0;
  private forced = 0;

  constructor(
    private readonly library: ClientLibrary,
    private readonly nodes: readonly string[],
    private readonly name: string,
  ) {}

  /** Opens what stays until the end: handles with locks, a lease, bytes of a protocol, a mark; and a resume key. */
  async begin(): Promise<void> {
    const session = await this.connect("kept");
    const locked = await session.open(this.path("locked"), { disposition: "create", access: "all" });
    await locked.write(0, bytes(this.name));
    await locked.lock(RANGE);
    await locked.lock({ offset: 2n ** 40n, length: 2n ** 60n }, { exclusive: false });
    const leased = await session.open(this.path("leased"), {
      disposition: "create",
      lease: this.lease("kept"),
      blob: bytes("of a protocol"),
      shareMode: { read: true },
      timeoutMs: KEPT_MS,
    });
    const marked = await session.open(this.path("marked"), { disposition: "create", access: "all" });
    await marked.setDeleteOnClose(true);
    const keys = this.keys("kept");
    const { epoch } = await keys.claim(this.key("kept"), bytes("first"), { timeoutMs: KEPT_MS });
    await keys.store(this.key("kept"), Number(epoch), bytes(this.name));
    this.kept = { session, locked, handles: [locked, leased, marked], keys, epoch: Number(epoch) };
  }

  /** Everything that comes and goes, once; and a handle for operators to close. */
  async round(): Promise<void> {
    const n = ++this.rounds;
    await this.kept?.session.open(this.path(`forced-${n}`), { disposition: "create" });
    const [one, two] = await Promise.all([this.connect("one"), this.connect("two")]);
    await Promise.all([
      this.files(n, one),
      this.waiting(n, one, two),
      this.leases(n, one, two),
      this.ends(n),
    ]);
    await Promise.all([one.close(), two.close()]);
  }

  private async files(n: number, session: Session): Promise<void> {
    const file = await session.open(this.path(`file-${n}`), { disposition: "create", access: "all" });
    await file.write(0, bytes("written ".repeat(10)));
    await file.append(bytes("appended"));
    await file.truncate(40);
    await file.link(this.path(`linked-${n}`));
    await file.rename(this.path(`renamed-${n}`));
    assert.equal((await file.stat()).size, 40);
    await file.close();
    await session.mkdir(this.path(`folder-${n}`));
    await session.rename(this.path(`folder-${n}`), this.path(`moved-${n}`));
    await session.remove(this.path(`moved-${n}`), { directory: true });
    await session.remove(this.path(`linked-${n}`));
  }

  /** Two want one range: the other one gives up, and asks again and gets it. */
  private async waiting(n: number, one: Session, two: Session): Promise<void> {
    const path = this.path(`wanted-${n}`);
    const holder = await one.open(path, { disposition: "create" });
    let waiter = await two.open(path);
    await holder.lock(RANGE);
    const code = await waiter.lock(RANGE, { deadlineMs: SHORT_MS }).then(
      () => assert.fail("the range was granted twice"),
      (error: HoldfastError) => error.code,
    );
    // That request may still be granted, and the handle would then wait for its own lock.
    if (code === this.library.ErrorCode.OUTCOME_UNKNOWN) {
      await waiter.close();
      waiter = await two.open(path);
    }
    const granted = waiter.lock(RANGE, { deadlineMs: CALL_MS });
    await holder.unlock(RANGE);
    await granted;
  }

  /** A lease ends because somebody else writes. */
  private async leases(n: number, one: Session, two: Session): Promise<void> {
    const path = this.path(`leased-${n}`);
    await one.open(path, { disposition: "create", lease: this.lease(String(n)) });
    const other = await two.open(path);
    await other.write(0, bytes("so the lease ends"));
  }

  /** A session that nobody comes back to; a key that was given up, and one whose server dies. */
  private async ends(n: number): Promise<void> {
    const gone = await this.connect(`gone-${n}`, SHORT_MS);
    await gone.open(this.path(`left-${n}`), { disposition: "create", timeoutMs: SHORT_MS });
    gone.abandon();
    const keys = this.keys(`gone-${n}`);
    const { epoch } = await keys.claim(this.key(`released-${n}`), bytes("x"));
    await keys.release(this.key(`released-${n}`), Number(epoch));
    await keys.claim(this.key(`left-${n}`), bytes("x"), { timeoutMs: SHORT_MS });
    keys.close();
    await until("the session has expired", WITHIN_MS, async () => {
      const { sessions } = await askAny({ endpoints: this.nodes, timeoutMs: CALL_MS }, "ListSessions", {});
      return !(sessions ?? []).some(({ clientName }) => clientName === `${this.name} gone-${n}`);
    });
  }

  /** What was opened at the beginning is as it was: open, locked for others, stored, and with the same owner. */
  async check(): Promise<void> {
    const { locked, handles, keys, epoch } = this.kept ?? assert.fail("nothing was begun");
    await Promise.all(handles.map((handle) => handle.stat()));
    assert.equal(Buffer.from(await locked.read(0, 100)).toString(), this.name);
    const other = await this.connect("other");
    const same = await other.open(this.path("locked"));
    assert.equal(await same.tryLock({ offset: 14, length: 1 }), false, "the lock is held");
    assert.equal(await same.tryLock({ offset: 20, length: 1 }), true);
    await other.close();
    const { state } = await this.keyRecord();
    assert.equal(Buffer.from(state ?? []).toString(), this.name);
    // Only the key's owner can store, and only under its epoch.
    await keys.store(this.key("kept"), epoch, bytes(this.name));
  }

  /** An operator closes what was left for that. */
  async closeByForce(): Promise<void> {
    const { handles } = await askAny({ endpoints: this.nodes, timeoutMs: CALL_MS }, "ListHandles", {});
    const forced = (handles ?? []).filter(({ path }) => path?.startsWith(`${this.name}-forced`));
    assert.equal(forced.length, this.rounds - this.forced);
    for (const { id } of forced) {
      const asked = { handleId: id ?? null, reason: "in the way", requestedBy: "test" };
      await until("the handle is closed", WITHIN_MS, async () => {
        const { error } = await askInTurn(
          { endpoints: this.nodes, timeoutMs: CALL_MS },
          "CloseHandle",
          asked,
        );
        return !error;
      });
      this.forced++;
    }
  }

  /** What the cluster has under the key that stays. */
  async keyRecord(): Promise<v1.IResumeKeyRecord> {
    return (await this.kept?.keys.get(this.key("kept"))) ?? assert.fail("the key is gone");
  }

  /** Id of the session that stays, for operators. */
  get sessionId(): number {
    return this.kept?.locked.sessionId ?? 0;
  }

  /** Ends as a program that is killed: nothing is closed. */
  abandon(): void {
    this.kept?.session.abandon();
    this.kept?.keys.close();
  }

  private connect(name: string, sessionTimeoutMs = KEPT_MS): Promise<Session> {
    const clientName = `${this.name} ${name}`;
    return this.library.connect({ nodes: this.nodes, clientName, deadlineMs: CALL_MS, sessionTimeoutMs });
  }

  private keys(name: string): ResumeKeys {
    const server = `${this.name}-${name}`;
    return this.library.connectKeys({ nodes: this.nodes, deadlineMs: CALL_MS, server, incarnation: 1 });
  }

  private lease(name: string) {
    const key = bytes(`${this.name} ${name}`.padEnd(16, ".").slice(0, 16));
    return { key, state: READ_WRITE_HANDLE, version: 2, epoch: 1 };
  }

  private path(name: string): string {
    return `demo:/${this.name}-${name}`;
  }

  private key(name: string): string {
    return `${this.name}/${name}`;
  }
}
