import { ETC } from "./bundle.js";
import { type Change, file, type WantedFile } from "./changes.js";
import { Checksums } from "./checksums.js";
import { difference } from "./difference.js";
import { unfit } from "./this-host.js";

export interface InstalledFile extends WantedFile {
  /** Its difference may be shown. Never for keys. */
  readonly isShown?: boolean;
  /** No later bundle should change it. */
  readonly isPermanent?: boolean;
}

const WORDS = { written: "changes", edited: "was edited by hand", unknown: "is not as in the bundle" };

/** What must be written. A file that is still as `install` left it may be replaced; any other needs `--overwrite`. */
export function fileChanges(wanted: readonly InstalledFile[]) {
  const checksums = new Checksums(`${ETC}/checksums`);
  const changes: Change[] = [];
  const written: string[] = [];
  const foreign: string[] = [];
  const differences: string[] = [];
  for (const each of wanted)
    for (const change of file(each)) {
      const { path, content, isShown, isPermanent } = each;
      changes.push(change);
      written.push(path);
      if (change.replaces === undefined) continue;
      const origin = isPermanent ? "unknown" : checksums.originOf(path, change.replaces);
      if (origin !== "written") foreign.push(path);
      if (isShown)
        differences.push(
          `${path} ${WORDS[origin]} (- here, + in the bundle):`,
          ...difference(String(change.replaces), String(content)),
        );
      else if (origin !== "written") differences.push(`${path} ${WORDS[origin]}; its content is not shown`);
    }
  if (changes.length > 0)
    changes.push({
      text: `write ${checksums.file}`,
      apply: () => checksums.save(wanted.map(({ path, content }) => [path, content])),
    });
  const rejection = unfit(
    `not as in the bundle, and not written by install: ${foreign.join(", ")}`,
    "add --overwrite, which keeps each file as FILE.old. To keep a setting, first put it below settings in cluster.yaml and run holdfast init --refresh",
  );
  return {
    changes,
    differences,
    refusal: foreign.length === 0 ? undefined : rejection,
    writes: (...paths: string[]) => paths.some((path) => written.includes(path)),
  };
}
