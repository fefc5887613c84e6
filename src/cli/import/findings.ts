/** What an import has to say about single files. */
import { RESERVED_PREFIX } from "../../vfs/paths.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { quoted } from "../../wire/shell.js";
import type { CliContext } from "../context.js";
import { bitsFor, type Ownership, type UnixUser } from "./posix-acl.js";
import { type Entry, shown } from "./walk.js";

/** A note loses no file. A problem does, for some users. With an obstacle users would gain access, so nothing is changed. */
export type Severity = "note" | "problem" | "obstacle";

/** May hear the same twice. */
export type Report = (severity: Severity, path: string, reason: string) => void;

interface Finding {
  readonly path: string;
  readonly reason: string;
}

export const NOT_UTF8 = "its name is not UTF-8, so it is not served; convmv converts names";

/** Of problems, and of notes. */
const SHOWN = 20;

export class Findings {
  private readonly all = new Map<string, Finding & { readonly severity: Severity }>();
  private readonly said = new Set<string>();

  readonly report: Report = (severity, path, reason) =>
    void this.all.set(keyOf({ path, reason }), { severity, path, reason });

  get problems(): Finding[] {
    return [...this.of("obstacle"), ...this.of("problem")];
  }

  get notes(): Finding[] {
    return this.of("note");
  }

  rejectObstacles(): void {
    const [obstacle] = this.of("obstacle");
    if (obstacle === undefined) return;
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      printable(`nothing is changed: ${obstacle.path}: ${obstacle.reason}`),
      { next: "a run without --apply lists all such files" },
    );
  }

  /** Prints those that are new since the last call. */
  say(context: CliContext): void {
    for (const [prefix, all] of [
      ["note: ", this.notes],
      ["", this.problems],
    ] as const) {
      const findings = all.filter((finding) => !this.said.has(keyOf(finding)));
      for (const finding of findings) this.said.add(keyOf(finding));
      for (const { path, reason } of findings.slice(0, SHOWN))
        context.say(printable(`${prefix}${path}: ${reason}`));
      if (findings.length > SHOWN) context.say(`${prefix}${findings.length - SHOWN} more; -o json lists all`);
    }
  }

  private of(wanted: Severity): Finding[] {
    return [...this.all.values()].flatMap(({ severity, path, reason }) =>
      severity === wanted ? { path, reason } : [],
    );
  }
}

function keyOf({ path, reason }: Finding): string {
  return `${path}\0${reason}`;
}

/** Reports an entry that no import changes. */
export function reportSkipped(report: Report, { kind, path: bytes, stats }: Entry, node: UnixUser): void {
  const path = shown(bytes);
  if (kind === "snapshots") report("note", path, "snapshots, which are left as they are");
  if (kind === "reserved" && Number(stats.uid) !== node.uid)
    report("problem", path, `names that begin with ${RESERVED_PREFIX} are not served: rename it`);
  if (kind === "volume")
    report(
      "problem",
      path,
      "another file system or subvolume, which is not served: mount it elsewhere, as a share of its own",
    );
  if (kind === "bind mount")
    report(
      "obstacle",
      path,
      "a bind mount, whose files would be served without their permissions: unmount it",
    );
}

/** Reports a directory above the share if the nodes cannot pass it. */
export function reportIfClosed(report: Report, path: string, directory: Ownership, node: UnixUser): void {
  // A user may replace a part of the path by a link before root runs this.
  const enter = `cd -P ${quoted(path)} && [ "$PWD" = ${quoted(path)} ]`;
  const command = `(${enter} && setfacl -m ${quoted(`u:${node.name}:x`)} .)`;
  if ((bitsFor(node, directory) & 1) === 0)
    report("problem", path, `the nodes' user cannot enter it, and so cannot serve the share: ${command}`);
}
