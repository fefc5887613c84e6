// No code decides by the words of a message: they change, and they hold users' names, which may be any words.

const TEXT = "message|reason|cause|why|failure|problem|warning|rejection|trouble|unserved|withheld|headline";
const NAMED = `(?:\\b(?:${TEXT})|\\.text)`;

/** A message that is searched, matched by a pattern, or compared with a sentence. */
const DECISION = new RegExp(
  [
    `${NAMED}\\??\\.(?:startsWith|endsWith|includes|match|search|indexOf)\\(`,
    `\\.(?:test|exec)\\((?:[^()]|\\([^()]*\\))*?${NAMED}\\)`,
    `\\.message [!=]== ["\`][^"\`]`,
  ].join("|"),
);

/** Directories and files that may read a message, each group with its reason. */
const MAY_READ = [
  // These parse the output of other programs and libraries.
  "fence/ceph-cli.ts",
  "fence/gluster.ts",
  "fence/storage-fence.ts",
  "storage/directory-errors.ts",
  "storage/rocksdb/",
  "admin/endpoint.ts",
  "node/schema/problems.ts",
  // The texts of the state are a stored format: the same log must give the same bytes.
  "wire/stored-texts.ts",
  // These only reword a message for its reader.
  "console/share-errors.ts",
  "node/storage-exits.ts",
];

/** The problems of one file below src. */
export function textDecisions(name, text) {
  if (MAY_READ.some((place) => name.startsWith(`src/${place}`))) return [];
  return text.split("\n").flatMap((line, i) => {
    if (/^\s*(\/\/|\/?\*)/.test(line) || !DECISION.test(line)) return [];
    return [`${name}:${i + 1}: decides by the text of a message; give the message a code or a field`];
  });
}
