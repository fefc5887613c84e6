import { Presets, SingleBar } from "cli-progress";
import { printable, size } from "../wire/format.js";

/** A total below `min` shows no bar. */
const UNITS = {
  bytes: { min: 4 * 1024 * 1024, text: size },
  files: { min: 1000, text: String },
};

const CLEAR_LINE = "\r\u001b[K";

/** Where a bar is drawn, as `process.stderr` is. */
export type ProgressStream = NodeJS.WritableStream & { readonly isTTY?: boolean };

/** What is transferred; `total` null: it is not known how much it will be. */
export interface ProgressOf {
  readonly name: string;
  readonly total: number | null;
  /** Absent: bytes. */
  readonly unit?: keyof typeof UNITS;
}

/**
 * A progress bar: only for long transfers, only on a terminal that can redraw a line. While it shows, the cursor is hidden
 * and long lines are cut, so it must be ended however the transfer ends, an interrupt included; its timer keeps the process.
 */
export class Progress {
  private readonly bar: SingleBar | null;
  private readonly text: (count: number) => string;

  constructor(stream: ProgressStream, { name, total, unit = "bytes" }: ProgressOf) {
    const { min, text } = UNITS[unit];
    this.text = text;
    const shown = canRedraw(stream) && total !== null && total >= min;
    this.bar = shown
      ? new SingleBar(
          {
            stream,
            // Figures first: what a narrow terminal cuts off is the bar's end and the name.
            format: `{percentage}%  {done} of ${text(total)}  {duration_formatted}  {bar}  ${plain(name)}`,
            autopadding: true,
            clearOnComplete: true,
            // An interrupt ends an import at once, so that leaves the terminal as it is.
            hideCursor: unit === "bytes",
            linewrap: unit !== "bytes",
            barsize: 30,
          },
          Presets.shades_classic,
        )
      : null;
    this.bar?.start(total ?? 0, 0, { done: text(0) });
  }

  /** So many are through. */
  at(count: number): void {
    this.bar?.update(count, { done: this.text(count) });
  }

  /** Takes the bar away and gives the terminal back as it was; again is nothing. */
  end(): void {
    this.bar?.stop();
  }
}

/** Counts on one line of a terminal, for work whose total is unknown. Short work shows nothing. */
export class Counter {
  private text = "";
  private isShown = false;
  private readonly timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly stream: ProgressStream,
    everyMs = 500,
  ) {
    if (!canRedraw(stream)) return;
    this.timer = setInterval(() => {
      this.isShown = true;
      stream.write(`${CLEAR_LINE}${this.text}`);
    }, everyMs).unref();
  }

  at(files: number, bytes: number): void {
    this.text = `${files} files${bytes > 0 ? `, ${size(bytes)}` : ""}; Ctrl-C cancels`;
  }

  /** Takes the line away. */
  end(): void {
    clearInterval(this.timer);
    if (this.isShown) this.stream.write(CLEAR_LINE);
    this.isShown = false;
  }
}

function canRedraw(stream: ProgressStream): boolean {
  return stream.isTTY === true && process.env["TERM"] !== "dumb";
}

/** A name that neither moves the cursor nor stands for one of the bar's own fields. */
function plain(name: string): string {
  return printable(name).replaceAll(/[{}]/g, "?");
}
