// A node that ignores case has looked for a name under every spelling. That it found none is out of date as soon as any of them is
// made (semantics.md F5). A name that it did find is in the command as the share has it, and is compared exactly.

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { fileOfStream } from "../../wire/paths.js";
import { effectReach } from "../rules/effect-conflict.js";
import { fail, type Tx } from "../tx.js";
import { effectText } from "./effect-conflicts.js";
import type { Step } from "./holders.js";

export function variantsOfOpen(tx: Tx, { share, path, askedPath, observed }: Decoded<v1.IOpenHandle>): Step {
  return observed?.exists ? null : variantsOf(tx, share, path, askedPath, observed?.revision ?? 0);
}

export function variantsOfEffect(tx: Tx, command: Decoded<v1.IBeginEffect>, effect: v1.IEffectRecord): Step {
  const { path, fileId, targetPath, targetFileId, begunRevision: seen } = effect;
  const share = effect.share ?? "";
  if (!seen) return null;
  return (
    (fileId ? null : variantsOf(tx, share, path ?? "", command.askedPath, seen)) ??
    (targetFileId ? null : variantsOf(tx, share, targetPath ?? "", command.askedTargetPath, seen))
  );
}

/** Only a request that ignores case has an `asked` path. The names of streams always do. */
function variantsOf(tx: Tx, share: string, path: string, asked: string, seenRevision: number): Step {
  if (!tx.has("caseVariants") || (asked === "" && fileOfStream(path) === null)) return null;
  const { effects, names } = tx.store;
  const making = effects.variants.at(share, path).filter(({ r }) => effectReach(r.kind).name);
  const [oldest] = making.sort((a, b) => a.r.id - b.r.id);
  if (oldest !== undefined) return { waitFor: effectText(oldest) };
  if (!names.variants.at(share, path).some(({ r }) => r.revision > seenRevision)) return null;
  return { refuse: fail(ErrorCode.NOT_READY, `${share}:${path} changed meanwhile`, { retryAfterMs: 1 }) };
}
