/**
 * The texts of src/state are replicated: the same log must give the same bytes, so they cannot change. This table translates
 * them into the manual's terms where they are shown. `{}` stands for one word, such as an id or a node's name, `{n}` for a
 * number, and `^` for the start of a clause: "effect 1" may also be part of a file's name.
 */
export const REWORDINGS: readonly (readonly [replicated: string, shown: string])[] = [
  ["is under way", "is in flight"],
  ["is still under way", "is still in flight"],
  ["what the other instance has under way", "the other instance's calls in flight"],
  [
    "it was under way when the snapshot was taken from which the cluster was restored: look at the file",
    "it was in flight when the restored snapshot was taken: check the file",
  ],
  ["nobody resumed it in time", "no client resumed it in time"],
  ["its client did not come back in time", "its client did not reconnect in time"],
  ["its client came back and did not reclaim it", "its client reconnected and did not reclaim it"],
  ["the session of handle {} may still come back", "the session of handle {} may still reconnect"],
  ["while its client was away", "while its client was disconnected"],
  ["whose client is away", "whose client is disconnected"],
  ["whose holder is away", "whose holder is disconnected"],
  ["session {} was taken up again", "session {} was resumed"],
  ["its client went there", "its client connected there"],
  ["{} ends what runs on the handle", "{} finishes the handle's calls in flight"],
  ["{} ends what runs of session {}", "{} finishes the calls in flight of session {}"],
  ["is marked for deletion", "is delete pending"],
  ["has no parked call {}", "has no blocked call {}"],
  ["a call was parked that cannot be tried again", "a blocked call cannot be retried"],
  ["repeat the call that began it to get its answer", "retry the call that began it to get its response"],
  ["the create with this guid was answered", "the create with this guid has completed"],
  ["the first command of the batch was refused", "the first command of the batch was rejected"],
  ["the tail of {} from {} is closed", "a write barrier is set on {} from {}"],
  [
    "not every member of the cluster knows holds of folders yet",
    "not every member supports directory delegations yet",
  ],
  ["the files of share {} are identified anew", "the files of share {} have new file ids"],
  ["is {} on record", "is committed as {}"],
  ["the cluster has not been founded yet", "the cluster has not been bootstrapped yet"],
  [
    "the cluster was never founded: there is nothing to go on with",
    "the cluster was never bootstrapped: there is nothing to recover",
  ],
  ["cluster {} begins anew", "cluster {} was recovered"],
  ["the cluster is at level {} already", "the cluster is already at version {}"],
  ["raised to level {}", "raised to version {}"],
  ["a member needs a consensus id above zero", "a member needs a Raft id above zero"],
  ["no member has the consensus id {}", "no member has the Raft id {}"],
  ["no takeovers for {} s", "failovers are paused for {} s"],
  ["takeovers are not paused", "failovers are not paused"],
  ["takeovers go on", "failovers are resumed"],
  ["an effect of", "a file system operation of"],
  ["effect kind {}", "file system operation kind {}"],
  ["the effect names neither", "the file system operation names neither"],
  ["effects without an outcome", "file system operations without an outcome"],
  ["every effect of the session", "every file system operation of the session"],
  ["sessions, keys or effects", "sessions, keys or file system operations"],
  ["^effect {n}", "file system operation {n}"],
];

/** A phrase counts only between spaces or punctuation, which leaves file names after `share:` and `/` alone. */
const RULES = REWORDINGS.map(([replicated, shown]) => {
  const phrase = replicated
    .replace("^", "(?<=^|: |for |of )")
    .replaceAll("{}", String.raw`([^\s,]+)`)
    .replaceAll("{n}", String.raw`(\d+)`);
  let placeholder = 0;
  return [
    new RegExp(String.raw`(?<![^\s(])${phrase}(?=$|[\s)]|[.,:;](?:$|\s))`, "g"),
    shown.replaceAll(/\{n?\}/g, () => `$${++placeholder}`),
  ] as const;
});

/** A text that may contain replicated texts, as it is shown to users. */
export function reword(text: string): string {
  return RULES.reduce((shown, [phrase, replacement]) => shown.replace(phrase, replacement), text);
}
