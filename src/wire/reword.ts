/**
 * The texts of src/state are replicated: the same log must give the same bytes, so they cannot change. These tables translate
 * them where they are shown: into the manual's terms, and with files as people type them, `share:/path`.
 *
 * A template matches a whole text, and the first that matches counts. Its values are copied as they are:
 *
 * - `{}`: one word, such as an id or a node's name.
 * - `{text}`: any text, such as a user's.
 * - `{file}`: `share:path`. At the end of a template it takes the rest of the text too, since a path has no sure end.
 * - `{error}`: the text of an error.
 */
type Rewording = readonly [replicated: string, shown?: string];

/** Other layers' errors pass here too, and may begin with a file's name. So a template that changes words has a fixed end. */
export const ERRORS: readonly Rewording[] = [
  ["{file} is marked for deletion", "{file} is delete pending"],
  [
    "{file} is held by a handle whose client is away (lease {})",
    "{file} is held by a handle whose client is disconnected (lease {})",
  ],
  ["nobody resumed it in time", "no client resumed it in time"],
  ["its client did not come back in time", "its client did not reconnect in time"],
  ["its client came back and did not reclaim it", "its client reconnected and did not reclaim it"],
  [
    "its lease was broken while its client was away",
    "its lease was broken while its client was disconnected",
  ],
  [
    "another open conflicted while its client was away",
    "another open conflicted while its client was disconnected",
  ],
  ["the open was cancelled: {error}"],
  ["slot {}: call {} is under way, {} has to wait", "slot {}: call {} is in flight, {} has to wait"],
  ["the create with this guid is still under way", "the create with this guid is still in flight"],
  ["the create of this handle is still under way", "the create of this handle is still in flight"],
  [
    "the create with this guid was answered, and its handle has been used",
    "the create with this guid has completed, and its handle has been used",
  ],
  ["the session of handle {} may still come back", "the session of handle {} may still reconnect"],
  ["session {} was taken up again", "session {} was resumed"],
  ["{} ends what runs on the handle", "{} finishes the handle's calls in flight"],
  ["{} ends what runs of session {}", "{} finishes the calls in flight of session {}"],
  ["session {} has no parked call {}", "session {} has no blocked call {}"],
  ["a call was parked that cannot be tried again", "a blocked call cannot be retried"],
  ["repeat the call that began it to get its answer", "retry the call that began it to get its response"],
  ["the first command of the batch was refused", "the first command of the batch was rejected"],
  [
    "not every member of the cluster knows holds of folders yet",
    "not every member supports directory delegations yet",
  ],
  ["the files of share {text} are identified anew", "the files of share {text} have new file ids"],
  ["share {text} is {} on record, not {}", "share {text} is committed as {}, not {}"],
  ["the cluster has not been founded yet", "the cluster has not been bootstrapped yet"],
  [
    "the cluster was never founded: there is nothing to go on with",
    "the cluster was never bootstrapped: there is nothing to recover",
  ],
  ["the cluster is at level {} already", "the cluster is already at version {}"],
  ["a member needs a consensus id above zero", "a member needs a Raft id above zero"],
  ["no member has the consensus id {}", "no member has the Raft id {}"],
  ["takeovers are not paused", "failovers are not paused"],
  ["an effect of the handle is under way", "a file system operation of the handle is in flight"],
  [
    "an effect of this handle is still being resolved",
    "a file system operation of this handle is still being resolved",
  ],
  [
    "the effect names neither a handle nor a path",
    "the file system operation names neither a handle nor a path",
  ],
  [
    "a key has at most {} effects without an outcome",
    "a key has at most {} file system operations without an outcome",
  ],
  [
    "resolve and finish every effect of the session first",
    "resolve and finish every file system operation of the session first",
  ],
  [
    "node {} still owns {} sessions, keys or effects",
    "node {} still owns {} sessions, keys or file system operations",
  ],
  ["handle {} is not one of effect {}", "handle {} is not one of file system operation {}"],
  [
    "it was under way when the snapshot was taken from which the cluster was restored: look at the file",
    "it was in flight when the restored snapshot was taken: check the file",
  ],
  ["effect kind {} is unknown", "file system operation kind {} is unknown"],
  ["effect kind {} cannot be begun this way", "file system operation kind {} cannot be begun this way"],
  ["effect {} of the handle is under way", "file system operation {} of the handle is in flight"],
  ["effect {} of handle {} is under way", "file system operation {} of handle {} is in flight"],
  ["effect {} of session {} is under way", "file system operation {} of session {} is in flight"],
  [
    "effect {} of session {} is not resolved yet",
    "file system operation {} of session {} is not resolved yet",
  ],
  ["effect {} under the key has no outcome yet", "file system operation {} under the key has no outcome yet"],
  ["effect {} has its outcome already", "file system operation {} has its outcome already"],
  ["effect {} belongs to {}", "file system operation {} belongs to {}"],
  ["the lease key is in use for {file}"],
  ["the NFS delegation of {file} is being recalled"],
  ["{file}"],
];

/** Events, and what a call waits for. */
export const EVENTS: readonly Rewording[] = [
  // First, because it ends with an operator's reason, which may end like any of the others.
  ["{file}: closed{text}"],
  ["{file}: nobody resumed it in time", "{file}: no client resumed it in time"],
  ["{file}: its client did not come back in time", "{file}: its client did not reconnect in time"],
  [
    "{file}: its client came back and did not reclaim it",
    "{file}: its client reconnected and did not reclaim it",
  ],
  [
    "{file}: its lease was broken while its client was away",
    "{file}: its lease was broken while its client was disconnected",
  ],
  [
    "{file}: another open conflicted while its client was away",
    "{file}: another open conflicted while its client was disconnected",
  ],
  ["call {}: {error}"],
  ["what the other instance has under way", "the other instance's calls in flight"],
  [
    "session {} moved from {} to {}: its client went there",
    "session {} moved from {} to {}: its client connected there",
  ],
  [
    "the tail of {file} from {} is closed for call {}",
    "a write barrier is set on {file} from {} for call {}",
  ],
  ["cluster {text} begins anew", "cluster {text} was recovered"],
  ["cluster {text} raised to level {}", "cluster {text} raised to version {}"],
  ["no takeovers for {} s{text}", "failovers are paused for {} s{text}"],
  ["takeovers go on{text}", "failovers are resumed{text}"],
  [
    "effect {} on {file}: it was under way when the snapshot was taken from which the cluster was restored: look at the file",
    "file system operation {} on {file}: it was in flight when the restored snapshot was taken: check the file",
  ],
  ["effect {} on {file}", "file system operation {} on {file}"],
  ["effect {}: {} {file}", "file system operation {}: {} {file}"],
  ["call {} on {file}"],
  ["call {} takes {file}"],
  ["lease {} on {file}"],
  ["lock {} on {file}"],
  ["a lock on {file}"],
  ["its turn at {file}"],
  ["the delegation of {file}"],
  ["the recall of the delegation of {file}"],
  ["the return of the NFS delegation of {file}"],
  // A foreign file server's operation may name no file.
  ["effect {} on {text}", "file system operation {} on {text}"],
  ["effect {}: {text}", "file system operation {}: {text}"],
  ["{file} is marked for deletion", "{file} is delete pending"],
  ["{file}"],
];

/** What a call waits for: a list of any length, in which there is no text of a user. */
const LEASES = /^lease \w+(, |$)/;

const PLACEHOLDER = /\{(|text|file|error)\}/g;
const PATTERNS: Readonly<Record<string, string>> = {
  "": String.raw`([^\s,]+?)`,
  text: "(.*)",
  // Other texts than the state's name their files `share:/path`.
  file: "([^:]+:(?!/).*?)",
  error: "(.+)",
};

function compiled([replicated, shown = replicated]: Rewording) {
  const pattern = replicated
    .replaceAll(/[.()]/g, "\\$&")
    .replaceAll(PLACEHOLDER, (_, kind: string) => PATTERNS[kind] ?? "");
  const kinds = [...replicated.matchAll(PLACEHOLDER)].map(([, kind]) => kind);
  return { pattern: new RegExp(`^${pattern}$`, "s"), kinds, shown };
}

const ERROR_RULES = ERRORS.map(compiled);
const EVENT_RULES = EVENTS.map(compiled);

/** An error's message or next step, before it becomes part of a longer text. `shares`: those that it may be about. */
export function rewordError(text: string, shares: readonly string[] = []): string {
  return reword(ERROR_RULES, text, shares);
}

/** The same for the text of an event, or for what a call waits for. */
export function rewordEvent(text: string, shares: readonly string[]): string {
  if (LEASES.test(text)) return text.replaceAll("whose holder is away", "whose holder is disconnected");
  return reword(EVENT_RULES, text, shares);
}

function reword(rules: typeof ERROR_RULES, text: string, shares: readonly string[]): string {
  for (const { pattern, kinds, shown } of rules) {
    const values = pattern.exec(text)?.slice(1);
    if (values === undefined || values.some((value, i) => kinds[i] === "file" && !isFile(value, shares)))
      continue;
    return shown.replaceAll(PLACEHOLDER, (_, kind: string) => {
      const value = values.shift() ?? "";
      return kind === "error" ? rewordError(value, shares) : kind === "file" ? typed(value, shares) : value;
    });
  }
  return text;
}

const shareOf = (file: string): string => file.slice(0, file.indexOf(":"));

/** A share that is not known, such as a foreign file server's, counts if it is one word. */
function isFile(value: string, shares: readonly string[]): boolean {
  return shares.includes(shareOf(value)) || /^[^\s:]+:\S/.test(value);
}

function typed(file: string, shares: readonly string[]): string {
  return shares.includes(shareOf(file)) ? file.replace(/^([^:]+:)(?=\S)/, "$1/") : file;
}
