/** Walks a tree for `import files --modes`: once to report, and once to change it. */
import { lchownSync, lstatSync, mkdirSync, statSync } from "node:fs";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { LINKS_CHECKED, MIGRATED, OWNERS } from "../../vfs/inode-records.js";
import { removeIfThere } from "../../vfs/names.js";
import { markTree, unmarkTree } from "../../vfs/shares/protection.js";
import { toVfsStat } from "../../vfs/posix-stat.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { isNoRoom, reportAttributes } from "./file-attributes.js";
import { NOT_UTF8, type Report, reportIfClosed, reportSkipped } from "./findings.js";
import {
  aclSteps,
  examine,
  type Examined,
  importedMode,
  importSteps,
  leaveToOwner,
  reverseSteps,
  type Step,
  type StepParts,
} from "./mode-steps.js";
import { hasAcl, readOwnership } from "./posix-acl.js";
import { recordText, reportMissing, type UndoRecords } from "./undo-file.js";
import { directoriesAbove, type Entry, hasUtf8Name, naming, shown, walk } from "./walk.js";

export interface ModeTreeParts extends StepParts {
  readonly reverse: boolean;
  /** With `reverse`: the ACLs to restore. */
  readonly records?: UndoRecords | null | undefined;
  readonly report: Report;
}

export interface Survey {
  /** Both count names. */
  pending: number;
  done: number;
  /** For the undo file: one for each file that loses an ACL. */
  readonly aclRecords: string[];
}

const NO_ROOM =
  "the storage has no room for its attributes, so it keeps its owner and users may lose access: make room, and run the command again";
const CHANGED = "it was replaced or got other permissions since the import, so its POSIX ACL is not restored";
const SET_ID_BITS = 0o6000;
const OTHERS_WRITE = 0o022;

export class ModeTree {
  /** How many names the survey has found of each file that has several. */
  private readonly names = new Map<bigint, bigint>();

  constructor(private readonly parts: ModeTreeParts) {}

  /** Changes nothing. */
  async survey(): Promise<Survey> {
    const { root, reverse, records, system, report } = this.parts;
    await naming(root, async () => this.checkOwnDirectories(false));
    await naming(root, () => this.checkAbove());
    const survey: Survey = { pending: 0, done: 0, aclRecords: [] };
    const count = (file: Examined) => {
      if (this.leavesLinked(file)) return;
      survey.pending += 1;
      if (!reverse) this.reportLosses(file, survey);
    };
    const linked: Examined[] = [];
    const found = new Set<string>();
    await this.eachFile(async (file, steps) => {
      const { stats, path } = file.entry;
      if (records?.has(path)) found.add(path);
      if (!reverse && steps.length > 0) await reportAttributes(system, report, file.entry);
      if (steps.length === 0) survey.done += 1;
      else if (stats.isDirectory() || stats.nlink === 1n) count(file);
      else {
        this.names.set(stats.ino, (this.names.get(stats.ino) ?? 0n) + 1n);
        linked.push(file);
      }
    });
    linked.forEach(count);
    if (records) reportMissing(report, records, found);
    return survey;
  }

  /** After a survey. `onStep` hears after each step how many names have been visited. */
  async convert(onStep: (visited: number) => void): Promise<void> {
    const { root, reverse, node, vfs } = this.parts;
    let visited = 0;
    await this.eachFile(async (file, steps) => {
      const { entry } = file;
      visited += 1;
      if (steps.length > 0 && this.leavesLinked(file)) return;
      if (!entry.isInPlace())
        return this.parts.report(
          "problem",
          shown(entry.path),
          "it was moved or deleted meanwhile: run the command again",
        );
      try {
        for (const step of steps) {
          await step();
          onStep(visited);
        }
      } catch (error) {
        if (!isNoRoom(error) || reverse || file.isRoot || file.stored.uid === node.uid) throw error;
        await leaveToOwner(this.parts, file);
        this.parts.report("problem", shown(entry.path), NO_ROOM);
      }
      if (!file.isRoot || reverse) return;
      this.checkOwnDirectories(true);
      await markTree(root, "modes", { name: "import", owner: node });
    });
    // The nodes are to look for inode records again.
    for (const done of [MIGRATED, LINKS_CHECKED]) await removeIfThere(vfs, done);
    if (reverse) await unmarkTree(root, "modes");
  }

  /** The root is closed to local users first, and opened to them last. */
  private eachFile(handle: (file: Examined, steps: readonly Step[]) => Promise<void>): Promise<void> {
    const { parts } = this;
    const { root, reverse, node } = parts;
    const report: Report = reverse ? () => {} : parts.report;
    const records = new Map<bigint, string>();
    const visit = async (entry: Entry, isRoot = false): Promise<void> => {
      const { kind, stats, path } = entry;
      if (stats.isBlockDevice() || stats.isCharacterDevice())
        return report("problem", shown(path), "a device, which is not served and is left as it is");
      if (!["file", "directory", "link", "special"].includes(kind)) return reportSkipped(report, entry, node);
      if (!hasUtf8Name(entry)) report("problem", shown(path), NOT_UTF8);
      if (kind === "directory" && reverse) await entry.eachChild(visit);
      const file = await examine(parts, entry, isRoot);
      await handle(file, reverse ? this.stepsBack(file) : importSteps(parts, file, records));
      if (kind === "directory" && !reverse) await entry.eachChild(visit);
    };
    return walk({ root, snapshots: null }, (entry) => visit(entry, true));
  }

  private stepsBack(file: Examined): Step[] {
    const { parts } = this;
    const record = parts.records?.get(file.entry.path);
    const acls = record ? aclSteps(parts, file, record) : [];
    if (acls === null) parts.report("problem", shown(file.entry.path), CHANGED);
    return [...reverseSteps(parts, file), ...(acls ?? [])];
  }

  /** Inode records are believed, so no user may have made their directory. Root owns it if an earlier run ended before its chown. */
  private checkOwnDirectories(creates: boolean): void {
    const { root, node } = this.parts;
    for (const path of [`${root}/${EFFECTS_DIRECTORY}`, `${root}/${OWNERS}`]) {
      const stats = lstatSync(path, { throwIfNoEntry: false });
      if (
        stats &&
        !(stats.isDirectory() && [0, node.uid].includes(stats.uid) && !(stats.mode & OTHERS_WRITE))
      )
        throw new HoldfastError(
          ErrorCode.PRECONDITION_FAILED,
          printable(`${path} is not a directory that only the user ${node.name} can change`),
          {
            next: "name the nodes' user with --node-user; if no node has made it, rename it",
          },
        );
      if (!creates) continue;
      if (!stats) mkdirSync(path, 0o700);
      lchownSync(path, node.uid, node.gids[0] ?? -1);
    }
  }

  private async checkAbove(): Promise<void> {
    const { root, node, system, reverse, report } = this.parts;
    const isShare = (path: string) =>
      lstatSync(`${path}/${EFFECTS_DIRECTORY}`, { throwIfNoEntry: false })?.uid === node.uid;
    for (const path of directoriesAbove(root)) {
      if (isShare(path) && !isShare(root))
        report("obstacle", root, `it lies inside the share at ${path}: name that directory`);
      const directory = await readOwnership(system, path, statSync(path, { bigint: true }));
      if (!reverse) reportIfClosed(report, path, directory, node);
    }
  }

  /** True, and reported, for a file that has a name outside the tree: its owner would change there too. */
  private leavesLinked({ entry: { stats, path }, stored, labels }: Examined): boolean {
    const { reverse, node, report } = this.parts;
    if (reverse || stored.uid === node.uid || stats.isDirectory()) return false;
    if ((this.names.get(stats.ino) ?? 1n) >= stats.nlink) return false;
    // The nodes would believe its attribute, and take the mask of its ACL for the permissions of its group.
    const opens = hasAcl(stored) || Object.keys(labels).length > 0;
    report(
      opens ? "obstacle" : "problem",
      shown(path),
      `it has a hard link outside the directory and is left as it is, so users may ${opens ? "gain" : "lose"} access: replace it by a copy`,
    );
    return true;
  }

  private reportLosses(file: Examined, { aclRecords }: Survey): void {
    const { entry, stored } = file;
    const report = (reason: string) => this.parts.report("problem", shown(entry.path), reason);
    const mode = importedMode(file).toString(8).padStart(4, "0");
    if (entry.kind === "file" && stored.mode & SET_ID_BITS)
      report(`it loses its setuid or setgid bit, and gets mode ${mode}`);
    if (!hasAcl(stored)) return;
    report(`it loses its POSIX ACL, and gets mode ${mode}, which grants no user more`);
    if (stored.defaultAcl.length > 0)
      report(
        "its default ACL no longer limits new files, which may grant more to the users who can still enter it",
      );
    aclRecords.push(
      recordText(entry.path, { ...stored, ...file.shown, fileId: toVfsStat(entry.stats).fileId }),
    );
  }
}
