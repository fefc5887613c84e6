import { sleep } from "../../runtime/wait.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { endEffect } from "../effects/runs.js";
import { fateOf } from "../effects/outcome.js";
import { dropClosed } from "../sessions/load-session.js";
import { parentOf } from "../../vfs/paths.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";

/** New files that a session makes in one folder, one after the other, before it is worth while to hold the folder. */
const FILES_BEFORE = 3;
/** A hold that had to be given back is not asked for again for so long. */
const REFUSED_MS = 5_000;
/** Others hear of the new files at its end. */
const HELD_MAX_MS = 5_000;
const IDLE_MAX_MS = 1_000;
const RETRY_MS = 100;

/** A folder in which this node decides alone about new files, for one session (semantics.md C7). */
export class FolderHold {
  /** Open files that are not on record. */
  readonly handles = new Set<OpenHandle>();
  /** Set when it is given back; resolves when that is on record. */
  ended: Promise<void> | null = null;
  usedMs: number;
  private turn: Promise<unknown> = Promise.resolve();

  constructor(
    readonly session: OwnedSession,
    readonly effect: v1.IEffectRecord,
    readonly sinceMs: number,
  ) {
    this.usedMs = sinceMs;
  }

  get isFull(): boolean {
    return this.handles.size >= limits.heldFilesMax;
  }

  /** Names are made one after the other: two may differ in letter case alone. */
  inTurn<T>(make: () => Promise<T>): Promise<T> {
    const made = this.turn.then(make);
    this.turn = made.catch(() => undefined);
    return made;
  }

  /** Resolves when no name is being made. */
  async idle(): Promise<void> {
    await this.turn;
  }
}

/** The folder in which a session makes new files. */
interface Filling {
  readonly folder: string;
  files: number;
  hold: Promise<FolderHold | null> | null;
}

/** The folders that this node holds. */
export class FolderHolds {
  private readonly byEffect = new Map<number, FolderHold>();
  private readonly filling = new WeakMap<OwnedSession, Filling>();
  /** The folder that a session made after it had filled another: it copies a tree, and will fill this one too. */
  private readonly madeLast = new WeakMap<OwnedSession, string>();
  private readonly refusedUntilMs = new WeakMap<OwnedSession, number>();

  constructor(private readonly core: NodeCore) {}

  find(effectId: number): FolderHold | undefined {
    return this.byEffect.get(effectId);
  }

  /** A new file or folder was made on record. */
  noteCreated(session: OwnedSession, share: string, path: string, isFolder: boolean): void {
    const folder = folderOf(share, path);
    const known = this.filling.get(session);
    if (isFolder && known?.hold) this.madeLast.set(session, `${share}:${path}`);
    if (known?.folder === folder) known.files += 1;
    else this.filling.set(session, { folder, files: 1, hold: null });
  }

  /** The hold under which a new file at this path can be made; null: it goes on record. */
  async of(session: OwnedSession, share: string, path: string): Promise<FolderHold | null> {
    const folder = folderOf(share, path);
    if (this.madeLast.get(session) === folder) {
      this.madeLast.delete(session);
      this.filling.set(session, { folder, files: FILES_BEFORE, hold: null });
    }
    const filling = this.filling.get(session);
    if (filling?.folder !== folder || filling.files < FILES_BEFORE) return null;
    const hold = await (filling.hold ??= this.begin(session, share, parentOf(path)));
    if (hold !== null && hold.ended === null) return hold;
    await hold?.ended;
    filling.hold = null;
    return null;
  }

  /** Somebody else waits for the folder, or its client wants what has to be on record: so it may be for the next file. */
  askedBack(hold: FolderHold): Promise<void> {
    this.pause(hold.session);
    return this.giveBack(hold);
  }

  /** Gives a folder back, with all that is open there put on record. */
  giveBack(hold: FolderHold): Promise<void> {
    hold.ended ??= this.end(hold);
    return hold.ended;
  }

  async giveAllBack(session: OwnedSession): Promise<void> {
    const own = [...this.byEffect.values()].filter((hold) => hold.session === session);
    await Promise.all(own.map((hold) => this.giveBack(hold)));
  }

  private async begin(session: OwnedSession, share: string, path: string): Promise<FolderHold | null> {
    const { core } = this;
    const { clock, scheduler } = core.options.runtime;
    if (clock.monotonicMs() < (this.refusedUntilMs.get(session) ?? 0)) return null;
    const made: { hold?: FolderHold } = {};
    const effect = { kind: v1.EffectKind.EFFECT_HOLD, share, path };
    try {
      await core.execute({ beginEffect: { fence: session.fence(), effect } }, undefined, (answer) => {
        const record = answer.effect?.effect ?? {};
        made.hold = new FolderHold(session, record, clock.monotonicMs());
        this.byEffect.set(record.id ?? 0, made.hold);
      });
    } catch (error) {
      // It is in use, or nobody can say now: the file is made as any other.
      this.pause(session);
      if (fateOf(error) === "again") scheduler.after(REFUSED_MS, () => void this.endUnheard(session));
    }
    if (made.hold === undefined) return null;
    this.watch(made.hold);
    return made.hold;
  }

  /** A hold may be on record though its answer was lost: it would keep the session at this node. */
  private async endUnheard(session: OwnedSession): Promise<void> {
    const { effects } = await this.core.options.coordinator.query({ stale: true, sessionId: session.id });
    for (const effect of effects ?? [])
      if (effect.kind === v1.EffectKind.EFFECT_HOLD && !this.byEffect.has(effect.id ?? 0))
        await endEffect(this.core, effect);
  }

  private pause(session: OwnedSession): void {
    this.refusedUntilMs.set(session, this.core.options.runtime.clock.monotonicMs() + REFUSED_MS);
  }

  private watch(hold: FolderHold): void {
    const { clock, scheduler } = this.core.options.runtime;
    scheduler.after(IDLE_MAX_MS, () => {
      if (hold.ended !== null) return;
      const nowMs = clock.monotonicMs();
      const over = nowMs - hold.usedMs >= IDLE_MAX_MS || nowMs - hold.sinceMs >= HELD_MAX_MS;
      if (over || hold.session.gone) void this.giveBack(hold);
      else this.watch(hold);
    });
  }

  private async end(hold: FolderHold): Promise<void> {
    const { core } = this;
    await hold.idle();
    const effectId = hold.effect.id ?? 0;
    const held = [...hold.handles].map(heldFile);
    // A node that leaves need not: its next owner does, and the handles end with this one.
    while (!core.leaving) {
      const nodeIncarnation = core.options.lease.incarnation;
      const finishEffect = { effectId, node: core.node, nodeIncarnation, held };
      try {
        await core.execute({ finishEffect }, undefined, () => hold.handles.clear());
        break;
      } catch (error) {
        if (fateOf(error) !== "again") {
          await this.refused(hold);
          break;
        }
      }
      await sleep(core.options.runtime.scheduler, RETRY_MS);
    }
    this.byEffect.delete(effectId);
  }

  /** The session has another owner, there are too many handles, or the state had heard the first time. It tells what is open. */
  private async refused(hold: FolderHold): Promise<void> {
    const { core } = this;
    hold.handles.clear();
    await dropClosed(core, hold.session);
    core.effects.unfinished.set(hold.effect.id ?? 0, hold.effect);
  }
}

/** What the state has to know of an open file to take it over. */
function heldFile({ record, recordedSequence }: OpenHandle): v1.IHeldFile {
  return {
    volatileId: record.volatileId ?? 0,
    open: {
      handleId: record.id ?? null,
      kind: v1.HandleKind.PLAIN,
      share: record.share ?? "",
      path: record.path ?? "",
      desiredAccess: record.grantedAccess ?? 0,
      shareMode: record.shareMode ?? null,
      disposition: record.disposition ?? null,
      fileAttributes: record.fileAttributes ?? 0,
      channelSequence: recordedSequence,
      observed: { exists: true, fileId: record.fileId ?? "" },
    },
  };
}

function folderOf(share: string, path: string): string {
  return `${share}:${parentOf(path)}`;
}
