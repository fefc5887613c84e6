/** What the record of a server of `holdfast run` says of its app. */
import type { v1 } from "./index.js";

const FLAGS = "run";
const RELEASES = "run-releases";
const WITHOUT_KEY = "without --key";

type Labelled = Pick<v1.INodeRecord, "labels">;

export function runLabelsOf(app: {
  readonly key: string | undefined;
  readonly hasState: boolean;
  readonly isIdempotent: boolean;
  readonly releases: boolean;
}): Record<string, string> {
  const flags = [
    app.key === undefined ? WITHOUT_KEY : `with --key ${app.key}`,
    app.hasState && "with --state",
    app.isIdempotent && "with --idempotent",
  ];
  return { [FLAGS]: flags.filter(Boolean).join(", "), ...(app.releases && { [RELEASES]: "true" }) };
}

/** The flags in which the servers of a group have to agree, in words. Undefined: the server is another program. */
export const runFlagsOf = ({ labels }: Labelled): string | undefined => labels?.[FLAGS];

/** The app runs only at the server that has the group's one key. */
export const runsSingleApp = (node: Labelled): boolean => runFlagsOf(node)?.startsWith(WITHOUT_KEY) === true;

/** What a transfer of a server's keys does to its app. */
export function restartNotes(node: v1.INodeRecord): string[] {
  if (runFlagsOf(node) === undefined || node.labels?.[RELEASES]) return [];
  return runsSingleApp(node)
    ? [`this restarts the app: ${node.name} ends it, and then its peer starts it`]
    : [
        `this restarts the app of ${node.name} if that has seen a key that moves, since it runs without --release`,
      ];
}
