import { createHash, type Hash } from "node:crypto";
import type { Session } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { count, duration, printable, size } from "../../wire/format.js";
import { isForPrograms, printResponse } from "../document.js";
import { Progress } from "../progress.js";

/** What a transfer came to. */
export interface Transferred {
  readonly bytes: number;
  /** Empty where it was not asked for. */
  readonly sha256: string;
  readonly tookMs: number;
  readonly pauses: readonly number[];
}

/** Says what was transferred, for people or programs. */
export function report(context: CliContext, verb: string, from: string, to: string, done: Transferred): void {
  const { bytes, sha256, tookMs, pauses } = done;
  const paused =
    pauses.length === 0 ? "" : `, ${count(pauses.length, "pause")}: ${pauses.map(duration).join(", ")}`;
  printResponse(
    context,
    { kind: "Transfer", verb, from, to, bytes, sha256, tookMs, pausesMs: pauses },
    `${printable(from)} -> ${printable(to)}  ${size(bytes)} in ${duration(tookMs)}${paused}`,
  );
}

/** Counts bytes, notes how long the cluster let the transfer wait, and hashes for a document, which tells the sum. */
export class Meter {
  readonly pauses: number[] = [];
  bytes = 0;
  private hash: Hash | null = null;
  private readonly began = performance.now();

  constructor(
    private readonly context: CliContext,
    session: Session,
  ) {
    this.begin();
    session.on("reconnected", ({ pauseMs }) => this.pauses.push(Math.round(pauseMs)));
  }

  take(piece: Uint8Array): void {
    this.bytes += piece.length;
    this.hash?.update(piece);
  }

  /** What was counted before does not count. */
  begin(): void {
    this.bytes = 0;
    this.hash = isForPrograms(this.context) ? createHash("sha256") : null;
  }

  done(): Transferred {
    return {
      bytes: this.bytes,
      sha256: this.hash?.digest("hex") ?? "",
      tookMs: Math.round(performance.now() - this.began),
      pauses: this.pauses,
    };
  }
}

/** Shown beside tables only: documents are for programs. */
export function progressOf(context: CliContext, name: string, total: number | null): Progress {
  return new Progress(process.stderr, { name, total: context.output === "table" ? total : null });
}
