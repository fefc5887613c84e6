/** Streams that Samba keeps where Holdfast does not look. To clients they would be lost. */
import { extendedAttributes } from "../../vfs/extended-attributes.js";
import type { ShareDirectory } from "./share-directory.js";
import { hasModule, optionOf, type Parameters, Untranslatable } from "./smb-conf.js";
import { type Entry, shown, walk } from "./walk.js";

const STREAM_PREFIX = "user.DosStream.";
const FINDER_INFO = "user.org.netatalk.Metadata";

/** Throws Untranslatable if the share has such streams. With `fruit`, it looks at the files. */
export async function checkStreams(parameters: Parameters, directory: ShareDirectory): Promise<void> {
  const prefix = optionOf(parameters, "streams_xattr:prefix") ?? STREAM_PREFIX;
  if (hasModule(parameters, "streams_xattr") && prefix !== STREAM_PREFIX)
    throw new Untranslatable(`"streams_xattr:prefix = ${prefix}" has no equivalent`);
  if (!hasModule(parameters, "fruit")) return;
  const isStream = (value = "") => value.toLowerCase() === "stream";
  // Samba still takes the misspelled name.
  const hasForkFiles = !isStream(
    optionOf(parameters, "fruit:resource") ?? optionOf(parameters, "fruit:ressource"),
  );
  const hasFinderInfo = !isStream(optionOf(parameters, "fruit:metadata"));
  if (!hasForkFiles && !hasFinderInfo) return;
  const system = await extendedAttributes();
  const reject = (what: string, { path }: Entry): never => {
    throw new Untranslatable(
      `Macs would lose ${what} that fruit keeps, as in ${shown(path)}. Copy the files with a Mac; or, to accept the loss, ` +
        'import a copy of smb.conf with "fruit:resource = stream" and "fruit:metadata = stream"',
    );
  };
  const visit = async (entry: Entry): Promise<void> => {
    if (entry.kind !== "file" && entry.kind !== "directory") return;
    if (hasForkFiles && entry.kind === "file" && /\/\._[^/]*$/.test(entry.path))
      reject("the resource forks", entry);
    if (hasFinderInfo && (system === null || (await system.get(entry.name, FINDER_INFO)) !== null))
      reject("the Finder information", entry);
    if (entry.kind === "directory") await entry.eachChild(visit);
  };
  await walk(directory, visit);
}
