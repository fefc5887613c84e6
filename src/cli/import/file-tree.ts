/** Finds out what each file of a share is to get, and gives it that. */
import { chmodSync, chownSync, statSync } from "node:fs";
import { encodeNtacl } from "../../acl/ntacl.js";
import { isWithin } from "../../runtime/is-within.js";
import { type ExtendedAttributes, NTACL, SAMBA_NTACL } from "../../vfs/extended-attributes.js";
import { NAME as DOS_INFO, type InodeMetadata } from "../../vfs/metadata.js";
import { HoldfastError } from "../../wire/errors.js";
import { type Converter, OPEN_PLACE, type Place } from "./descriptors.js";
import { dosInfoOf } from "./dos-attributes.js";
import { isNoRoom, reportAttributes } from "./file-attributes.js";
import { NOT_UTF8, type Report, reportIfClosed, reportSkipped, type Severity } from "./findings.js";
import {
  ACCESS_ACL,
  bitsFor,
  DEFAULT_ACL,
  type Ownership,
  readOwnership,
  type UnixUser,
  unmasked,
} from "./posix-acl.js";
import type { TakenShare } from "./shares.js";
import { hasModule, isYes, optionOf } from "./smb-conf.js";
import { storedAcl } from "./stored-acl.js";
import { recordText } from "./undo-file.js";
import { directoriesAbove, type Entry, hasUtf8Name, naming, shown, walk } from "./walk.js";

export interface TreeParts {
  readonly share: TakenShare;
  readonly converter: Converter;
  readonly system: ExtendedAttributes;
  readonly metadata: InodeMetadata;
  readonly node: UnixUser;
  readonly report: Report;
  /** Takes the record that restores a file. */
  readonly record: (text: string) => void;
}

/** A file or directory of the share, and what it is to get. */
interface Examined {
  readonly entry: Entry;
  readonly ownership: Ownership;
  readonly origin: "fromSamba" | "fromPosix" | "done";
  readonly attribute: Buffer;
  readonly inside: Place;
}

const FOR_NOBODY = encodeNtacl({ control: 0, owner: null, group: null, dacl: [] });
const ONLY_ADMINISTRATORS = "only administrators will have access";
/** How far the storage's clock may be behind. */
const CLOCK_SKEW_MS = 60_000;

export class FileTree {
  /** The number of names of each file that has several, all of them in the share. */
  private readonly linked = new Map<bigint, bigint>();
  private readonly startMs = Date.now();

  constructor(private readonly parts: TreeParts) {}

  /** Looks at everything, and records what the files have now. Changes nothing. */
  async survey(): Promise<Record<Examined["origin"], number>> {
    const counts = { fromSamba: 0, fromPosix: 0, done: 0 };
    const count = ({ entry, origin, ownership }: Examined) => {
      counts[origin] += 1;
      if (origin !== "done") this.parts.record(recordText(entry.path, ownership));
    };
    const links = new Map<
      bigint,
      { readonly first: Examined; readonly isHarmless: boolean; names: bigint }
    >();
    await this.eachFile(async (file) => {
      const { stats, path } = file.entry;
      if (file.origin !== "done") await reportAttributes(this.parts.system, this.parts.report, file.entry);
      if (stats.isDirectory() || stats.nlink === 1n) return count(file);
      const link = links.get(stats.ino) ?? {
        first: file,
        isHarmless: await this.isHarmless(file),
        names: 0n,
      };
      links.set(stats.ino, link);
      link.names += 1n;
      if (!link.first.attribute.equals(file.attribute))
        this.report(
          "problem",
          path,
          `a hard link to ${shown(link.first.entry.path)}, whose ACL it will have`,
        );
    });
    for (const [inode, { first, isHarmless, names }] of links)
      if (names >= first.entry.stats.nlink) {
        this.linked.set(inode, names);
        count(first);
      } else this.reportOutsideLink(first, isHarmless);
    return counts;
  }

  /** A directory is changed after its content, so a run that was interrupted can be repeated. */
  async convert(): Promise<void> {
    await this.eachFile(async (file, isSurveyed) => {
      const { entry, origin, ownership } = file;
      const { stats } = entry;
      if (stats.isFile() && stats.nlink > 1n && this.linked.get(stats.ino) !== stats.nlink)
        return this.reportOutsideLink(file, await this.isHarmless(file));
      if (!entry.isInPlace())
        return this.report(
          "problem",
          entry.path,
          "it was moved or deleted during the import, and is left as it is",
        );
      if (!isSurveyed && origin !== "done") this.parts.record(recordText(entry.path, ownership));
      await this.change(file);
    }, true);
  }

  /** Content comes before its directory. With `closes`, what users have added until a directory was closed to them comes after. */
  private async eachFile(
    handle: (file: Examined, isSurveyed: boolean) => Promise<void>,
    closes = false,
  ): Promise<void> {
    const visitor =
      (place: Place, isInSurveyed: boolean, isInDone: boolean) =>
      async (entry: Entry): Promise<void> => {
        if (entry.kind !== "file" && entry.kind !== "directory") return this.reportSkipped(entry);
        const file = await this.examine(entry, place);
        if (isInDone && file.origin !== "done")
          this.report(
            "problem",
            entry.path,
            `it was added after its directory was imported; ${ONLY_ADMINISTRATORS}`,
          );
        // A rename changes the paths of everything below, but only its own ctime.
        const isSurveyed = isInSurveyed && Number(entry.stats.ctimeMs) < this.startMs - CLOCK_SKEW_MS;
        if (entry.kind === "file") return handle(file, isSurveyed);
        const isDone = file.origin === "done";
        await entry.eachChild(visitor(file.inside, isSurveyed, isDone));
        await handle(file, isSurveyed);
        if (
          closes &&
          entry.isInPlace() &&
          statSync(entry.name, { bigint: true }).mtimeNs !== entry.stats.mtimeNs
        )
          await entry.eachChild(visitor(file.inside, false, isDone));
      };
    await walk(this.parts.share.directory, visitor(await this.placeOfRoot(), true, false));
  }

  /** Samba's users had to pass the directories above the share. The nodes have to as well. */
  async placeOfRoot(): Promise<Place> {
    const { share, system, converter, node, report } = this.parts;
    const { root, top } = share.directory;
    let { reach } = OPEN_PLACE;
    for (const path of directoriesAbove(root)) {
      const directory = await naming(path, () =>
        readOwnership(system, path, statSync(path, { bigint: true })),
      );
      if (isWithin(top, path)) reach = converter.through(directory, reach);
      reportIfClosed(report, path, directory, node);
    }
    return { ...OPEN_PLACE, reach };
  }

  private async examine(entry: Entry, place: Place): Promise<Examined> {
    const { system, node } = this.parts;
    const ownership = await readOwnership(system, entry.name, entry.stats);
    if (!hasUtf8Name(entry)) this.report("problem", entry.path, NOT_UTF8);
    // The attribute alone proves nothing: Samba lets clients write `user.` attributes.
    if (ownership.uid === node.uid && (await system.get(entry.name, NTACL)) !== null)
      return {
        entry,
        ownership,
        origin: "done",
        attribute: FOR_NOBODY,
        inside: { reach: new Set(), sticky: null },
      };
    return this.translate(entry, ownership, place);
  }

  /** What the import gives a file that has these POSIX permissions. Changes nothing. */
  async translate(entry: Entry, ownership: Ownership, place: Place): Promise<Examined> {
    const { system, converter, share } = this.parts;
    const { parameters } = share;
    const source = optionOf(parameters, "acl_xattr:security_acl_name") ?? SAMBA_NTACL;
    const value = hasModule(parameters, "acl_xattr") ? await system.get(entry.name, source) : null;
    const directory = entry.kind === "directory";
    try {
      const stored = value && storedAcl(value, ownership, parameters);
      if (value !== null && stored === null)
        this.report(
          "note",
          entry.path,
          "Samba ignores its Windows ACL since its POSIX permissions changed, and so does the import",
        );
      const { descriptor, inside, losses } = converter.convert(ownership, directory, stored, place);
      for (const loss of losses) this.report("problem", entry.path, loss);
      return {
        entry,
        ownership,
        origin: stored ? "fromSamba" : "fromPosix",
        attribute: encodeNtacl(descriptor),
        inside,
      };
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      this.report("problem", entry.path, `${error.message}; ${ONLY_ADMINISTRATORS}`);
      const reach = directory ? converter.through(ownership, place.reach) : null;
      return {
        entry,
        ownership,
        attribute: FOR_NOBODY,
        origin: value ? "fromSamba" : "fromPosix",
        inside: { reach, sticky: null },
      };
    }
  }

  /** The change of owner marks a file as done, so what follows it is repeated by every run. */
  private async change({ entry, ownership, origin, attribute }: Examined): Promise<void> {
    const { system, metadata, node, share } = this.parts;
    const { name } = entry;
    const isDone = origin === "done";
    if (!isDone || (await system.get(name, DOS_INFO)) === null)
      await metadata.change(name, await dosInfoOf(system, entry, share.parameters));
    if (!isDone) {
      await system.set(name, NTACL, attribute).catch((error: unknown) => {
        if (!isNoRoom(error)) throw error;
        this.report(
          "problem",
          entry.path,
          `the storage has no space for its ACL of ${attribute.length} bytes; ${ONLY_ADMINISTRATORS}`,
        );
        return system.set(name, NTACL, FOR_NOBODY);
      });
      chownSync(name, node.uid, node.gids[0] ?? -1);
    }
    // First, or the removal of an ACL would give its mask to the group for a moment.
    const isReadOnly = isDone && (ownership.mode & 0o222) === 0;
    chmodSync(
      name,
      entry.kind === "directory" ? 0o700 : (isReadOnly ? 0o400 : 0o600) | (ownership.mode & 0o100),
    );
    await system.remove(name, ACCESS_ACL);
    if (entry.kind === "directory") await system.remove(name, DEFAULT_ACL);
  }

  /** A file that is left as it is inherits its ACL. That opens nothing if the nodes can do no more with it than every user could. */
  private async isHarmless({ entry, ownership, origin }: Examined): Promise<boolean> {
    const { system, node } = this.parts;
    const bits = bitsFor(node, ownership) & 6;
    if (bits === 0 || origin === "done") return true;
    const acls = await Promise.all([NTACL, SAMBA_NTACL].map((name) => system.get(entry.name, name)));
    return (
      acls.every((acl) => acl === null) && unmasked(ownership.acl).every((each) => (bits & ~each.bits) === 0)
    );
  }

  private reportOutsideLink({ entry }: Examined, isHarmless: boolean): void {
    this.report(
      isHarmless ? "problem" : "obstacle",
      entry.path,
      `it has a hard link outside the share and is left as it is, so users may ${isHarmless ? "lose" : "gain"} access: replace it by a copy`,
    );
  }

  private reportSkipped(entry: Entry): void {
    const { kind, path } = entry;
    if (kind === "link" && isYes(this.parts.share.parameters, "follow symlinks"))
      this.report("note", path, "a symbolic link, which only `followSymlinks` serves");
    reportSkipped(this.parts.report, entry, this.parts.node);
  }

  private report(severity: Severity, path: string, reason: string): void {
    this.parts.report(severity, shown(path), reason);
  }
}
