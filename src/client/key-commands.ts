import type { Clock } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { sameBytes } from "../wire/same-bytes.js";
import type { CoordinatorLink } from "./coordinator-link.js";
import { KeyQueues } from "./key-queues.js";

/** The incarnation in whose name the commands are sent. */
export interface KeyOwner {
  readonly node: string;
  readonly nodeIncarnation: number;
}

/** A key as its owner names it. */
export interface OwnedKey {
  readonly key: string;
  readonly epoch: number;
}

type Settle = (error: HoldfastError) => Promise<v1.ICommandResult | null>;

/** The key or the lease is gone, which says nothing about a copy of the command that came before that. */
const FENCED: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.LEASE_LOST,
  ErrorCode.NOT_OWNER,
  ErrorCode.STALE_EPOCH,
  ErrorCode.UNKNOWN_KEY,
]);

/** A node rejects these before the log, which alone knows of earlier copies. */
const BEFORE_THE_LOG: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.DISK_FULL,
  ErrorCode.PERMISSION_DENIED,
  ErrorCode.UNAUTHENTICATED,
]);

/**
 * A file server's commands on resume keys. Each has a sequence number that its retries keep, and a key has one command in
 * flight, so the state can tell a copy that comes late. All deadlines are moments on the monotonic clock.
 */
export class KeyCommands {
  readonly #queues = new KeyQueues();
  #sequence = 0;

  constructor(
    private readonly link: CoordinatorLink,
    private readonly clock: Clock,
    private readonly owner: () => KeyOwner,
    private readonly onLeaseLost: (error: HoldfastError) => void,
  ) {}

  isMine({ owner, ownerIncarnation }: v1.IResumeKeyRecord | v1.IEffectRecord): boolean {
    const { node, nodeIncarnation } = this.owner();
    return owner === node && ownerIncarnation === nodeIncarnation;
  }

  /** A claim of a key that the server has already also shuts out its earlier commands whose outcome is unknown. */
  async claim(claim: v1.IClaimKey & { key: string }, atMs: number): Promise<v1.IResumeKeyRecord> {
    const settle: Settle = async (error) => {
      const [now] = (await this.read(claim.key, atMs)).keys ?? [];
      if (now && this.isMine(now) && sameBytes(now.state, claim.state)) return { key: now };
      throw error;
    };
    for (;;) {
      try {
        const command = (sequence: number) => ({ claimKey: { ...claim, ...this.owner(), sequence } });
        return (await this.#execute(claim.key, command, atMs, settle)).key ?? {};
      } catch (error) {
        if (!hasCode(error, ErrorCode.SEQUENCE_MISORDERED)) throw error;
      }
    }
  }

  async store(
    { key, epoch }: OwnedKey,
    state: Uint8Array,
    expectVersion: number,
    atMs: number,
  ): Promise<v1.IResumeKeyRecord> {
    const { node, nodeIncarnation } = this.owner();
    const command = (sequence: number) => ({
      storeKey: { key, node, nodeIncarnation, epoch, state, expectVersion, sequence },
    });
    // Below cluster version 13, the second copy of a conditional store is rejected.
    const settle: Settle = async () => {
      const [now] = (await this.read(key, atMs)).keys ?? [];
      const isOwn = now?.epoch === epoch && now.version === expectVersion + 1 && sameBytes(now.state, state);
      return isOwn ? { key: now } : null;
    };
    return (await this.#execute(key, command, atMs, settle)).key ?? {};
  }

  async release({ key, epoch }: OwnedKey, atMs: number): Promise<void> {
    const command = (sequence: number) => ({ releaseKey: { key, epoch, ...this.owner(), sequence } });
    await this.#execute(key, command, atMs, async ({ code }) => (code === ErrorCode.UNKNOWN_KEY ? {} : null));
  }

  async handOver({ key, epoch }: OwnedKey, atMs: number): Promise<void> {
    await this.#execute(
      key,
      (sequence) => ({ handOverKey: { key, epoch, ...this.owner(), sequence } }),
      atMs,
    );
  }

  /** Commits an intent, and returns the id of its effect. */
  async begin({ key, epoch }: OwnedKey, description: Uint8Array, atMs: number): Promise<number> {
    const effect = { kind: v1.EffectKind.EFFECT_FOREIGN, key, description };
    // Below cluster version 13, it is the request id that tells a copy.
    const command = (sequence: number) => ({
      beginEffect: { fence: { ...this.owner(), epoch }, request: { sequence }, effect, sequence },
    });
    return (await this.#execute(key, command, atMs)).effect?.effect?.id ?? 0;
  }

  /** Commits the key's new state and the effect's outcome in one entry. Without a state, the effect was not done. */
  async finish(
    { key, epoch }: OwnedKey,
    effectId: number,
    state: Uint8Array | null,
    atMs: number,
  ): Promise<void> {
    const owner = this.owner();
    const command = (sequence: number): v1.ICommand => {
      const error = { code: ErrorCode.CANCELLED, message: "it was not done" };
      if (state === null) return { finishEffect: { ...owner, effectId, error, sequence } };
      // The store carries the number for both.
      const commands = [
        { storeKey: { key, ...owner, epoch, state, sequence } },
        { finishEffect: { ...owner, effectId } },
      ];
      return { batch: { commands, firstGuards: true } };
    };
    await this.#execute(key, command, atMs).catch((error: unknown) => {
      if (!hasCode(error, ErrorCode.NO_CHANGE)) throw error;
    });
  }

  /** The key with its unfinished effects; without either if there is no such key. */
  read(key: string, atMs: number): Promise<v1.IStateAnswer> {
    return this.query({ key }, atMs).catch((error: unknown) => {
      if (hasCode(error, ErrorCode.UNKNOWN_KEY)) return {};
      throw error;
    });
  }

  async query(query: v1.IStateQuery, atMs: number): Promise<v1.IStateAnswer> {
    const { response } = await this.link.call({ query }, atMs - this.clock.monotonicMs());
    const detail = response.error ?? response.answer?.error;
    if (detail) throw HoldfastError.fromDetail(detail);
    return response.answer ?? {};
  }

  /** `settle` is asked when the command was rejected and an earlier copy of it may be the reason. It returns that copy's result. */
  #execute(
    key: string,
    command: (sequence: number) => v1.ICommand,
    atMs: number,
    settle?: Settle,
  ): Promise<v1.ICommandResult> {
    return this.#queues.run(key, async () => {
      const leftMs = atMs - this.clock.monotonicMs();
      if (leftMs <= 0)
        throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "the deadline passed before the call was sent");
      const { response, uncertain } = await this.link.call({ command: command(++this.#sequence) }, leftMs);
      const detail = response.error ?? response.result?.error ?? response.result?.batch?.results?.[0]?.error;
      if (!detail) return response.result ?? {};
      const error = HoldfastError.fromDetail(detail);
      if (error.code === ErrorCode.LEASE_LOST) this.onLeaseLost(error);
      if (!uncertain) throw error;
      if (!BEFORE_THE_LOG.has(error.code)) {
        const first = await settle?.(error);
        if (first) return first;
        if (!FENCED.has(error.code)) throw error;
      }
      const text = `${error.message}; an earlier copy of the call may have taken effect`;
      throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { ...error.extras, cause: error });
    });
  }
}

export function hasCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof HoldfastError && error.code === code;
}
