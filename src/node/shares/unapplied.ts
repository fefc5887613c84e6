/** What a node's configuration file says of its shares, and the node does not do. `status` and `--check` warn of each. */
import type { v1 } from "../../wire/index.js";
import { quoted } from "../../wire/shell.js";
import { fieldsWith, SHARE_FIELDS, type ShareField, TAKES_EFFECT } from "../schema/share.js";
import {
  catalogOf,
  CHANGED,
  differences,
  type Host,
  isDefault,
  REMOVED,
  restartWarning,
  type Share,
  withFields,
} from "./share-catalog.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";

/** The shares of a running node, after it has taken up what it can of those that are `written` in its file. */
export function reloadedShares(before: readonly Share[], written: readonly Share[]): Share[] {
  return before.map((share) => {
    const fresh = written.find(({ name }) => name === share.name) ?? share;
    const reloaded = withFields(share, fresh, fieldsWith("reload"));
    // That setting changes only with a restart.
    return share.continuouslyAvailable === false ? { ...reloaded, nfs: undefined } : reloaded;
  });
}

/** `written`: the file as it is now. `loaded`: as far as the node has taken it up. */
export function unappliedShareSettings(
  written: readonly Share[],
  loaded: readonly Share[],
  records: readonly v1.IShareRecord[],
  host: Host,
): Condition[] {
  const { shares, withheld } = catalogOf(loaded, records, host);
  const inForce = new Map(
    [...shares, ...withheld.map(({ share }) => share)].map((share) => [share.name, share]),
  );
  const definitionOf = (name: string) => records.find((record) => record.name === name)?.definition ?? "";
  const left = loaded.filter(({ name }) => !written.some((share) => share.name === name));
  return [
    ...written.flatMap((share) => warningsOf(share, inForce.get(share.name), definitionOf(share.name))),
    ...left.flatMap(({ name }) =>
      definitionOf(name) === REMOVED || "path" in JSON.parse(definitionOf(name) || "{}")
        ? []
        : [
            shareCondition(
              "RESTART_NEEDED",
              name,
              "it has left the configuration file, and is served until the node restarts",
            ),
          ],
    ),
  ];
}

function warningsOf(written: Share, inForce: Share | undefined, definition: string): Condition[] {
  const { name } = written;
  const reset = `holdfast shares reset ${quoted(name)}`;
  if (definition === REMOVED)
    return [
      shareCondition(
        "SETTING_IGNORED",
        name,
        "its entry in the configuration file has no effect, since the share was removed",
        `delete the entry, or ${reset} to serve it again`,
      ),
    ];
  if (inForce === undefined)
    return definition === ""
      ? [
          shareCondition(
            "RESTART_NEEDED",
            name,
            "it is new in the configuration file, and is served once the node restarts",
          ),
        ]
      : [];
  const differing = differences(written, inForce, SHARE_FIELDS);
  if (definition === "") return restartWarning(name, differing);
  const stored = JSON.parse(definition) as Partial<Share> & { [CHANGED]?: string[] };
  const isStored = (field: ShareField) => TAKES_EFFECT[field] !== "host" || field in stored;
  // What an operator has set, and the file does not mention, is no conflict. What was copied from the file and has left it, is.
  const isChosen = (field: ShareField) => "path" in stored || !!stored[CHANGED]?.includes(field);
  const hidden = differing.filter(
    (field) => isStored(field) && !(isChosen(field) && isDefault(written, field)),
  );
  return [
    ...(hidden.length === 0
      ? []
      : [
          shareCondition(
            "SETTING_IGNORED",
            name,
            `the configuration file has no effect on ${hidden.join(", ")}, since the cluster stores this share's settings`,
            `${reset} to use the file, or make the two agree`,
          ),
        ]),
    ...restartWarning(
      name,
      differing.filter((field) => !isStored(field)),
    ),
  ];
}

/** Settings that count only together with another. */
export function idleShareSettings(shares: readonly Share[]): Condition[] {
  return shares.flatMap(({ name, acls, accessBasedEnumeration, modes, newFileMode }) => [
    ...(accessBasedEnumeration && !acls
      ? [shareCondition("SETTING_IGNORED", name, "accessBasedEnumeration has no effect without acls")]
      : []),
    ...(newFileMode && !modes
      ? [shareCondition("SETTING_IGNORED", name, "newFileMode has no effect without modes")]
      : []),
  ]);
}
