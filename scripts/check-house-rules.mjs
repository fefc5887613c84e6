// What no linter rule covers: which folder imports which, and what keeps time, chance and generated code in their places.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { textDecisions } from "./text-decisions.mjs";
import { unwiredExports } from "./unwired-exports.mjs";
import { COLUMNS, longLinesOf, pagesOf } from "./wrap-prose.mjs";

// The argument, for tests: another tree with a `src`.
const root = process.argv[2] ?? join(dirname(fileURLToPath(import.meta.url)), "..");
const problems = [];

function* sources(folder) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) {
      if (entry.name !== "gen") yield* sources(path);
    } else if (entry.name.endsWith(".ts")) yield path;
  }
}

/** The floors of src, the lowest first. A folder may import itself and those that stand behind it here, nothing else. */
const FLOORS = {
  wire: [],
  raft: [],
  runtime: ["wire"],
  state: ["wire"],
  access: ["runtime", "wire"],
  acl: ["wire"],
  modes: ["acl", "wire"],
  auth: ["runtime", "wire"],
  rpc: ["access", "runtime", "wire"],
  watchdog: ["runtime", "wire"],
  vfs: ["runtime", "wire"],
  storage: ["raft", "runtime", "wire"],
  transport: ["raft", "rpc", "runtime", "wire"],
  replica: ["raft", "runtime", "state", "storage", "transport", "wire"],
  coordinator: ["access", "raft", "replica", "runtime", "state", "wire"],
  fence: ["coordinator", "replica", "runtime", "state", "vfs", "wire"],
  filenode: ["access", "acl", "auth", "coordinator", "modes", "rpc", "runtime", "vfs", "wire"],
  protocols: ["access", "acl", "auth", "filenode", "modes", "rpc", "runtime", "wire"],
  client: ["rpc", "runtime", "watchdog", "wire"],
  admin: ["acl", "client", "modes", "wire"],
  "admin-server": [
    "access",
    "auth",
    "coordinator",
    "filenode",
    "replica",
    "runtime",
    "state",
    "storage",
    "wire",
  ],
  console: ["access", "acl", "admin", "auth", "client", "modes", "runtime", "wire"],
};
FLOORS.node = Object.keys(FLOORS);
FLOORS.testing = Object.keys(FLOORS);
FLOORS.recovery = ["filenode", "node", "replica", "runtime", "state", "storage", "wire"];
FLOORS.cli = [
  "acl",
  "admin",
  "auth",
  "client",
  "console",
  "fence",
  "modes",
  "node",
  "protocols",
  "recovery",
  "runtime",
  "vfs",
  "watchdog",
  "wire",
];

/** The files that a file imports, types included, relative to src. */
function importsOf(path, text) {
  return [...text.matchAll(/(?:from|import\() ?"(\.\.?\/[^"]*)"/g)].map(([, target]) =>
    relative(join(root, "src"), join(dirname(path), target))
      .replaceAll(sep, "/")
      .replace(/\.js$/, ".ts"),
  );
}

/** The pure rules of the state, by which the file node judges what bypasses the log. */
const SHARED_RULES = /^state\/(rules\/|versions\.ts|tables\/small-fields\.ts)/;

/** Ways to a share, or to a client's path in it, that skip authorization. */
const PAST_RESOLVE =
  /\.\s*vfs\(|\bshares\s*\.\s*(get|values|entries|forEach)\(|\bof [\w.]*\bshares\)|\bcaseIndex\s*\.\s*find\(/;

/** What the commit policy decides by. Others tell a handle's `commitState` what has happened, and ask `modeOf`. */
const PAST_POLICY =
  /\bcommitState\b(?!\.\w+\(| = new )|\.(hasCapacity|isUnsent|isFree)\(|\bdeferCommits\b(?!\?:)/;

/** Directories in which no file may import itself through others. */
const ACYCLIC = ["client/", "filenode/", "protocols/smb/", "replica/", "vfs/"];
const graph = new Map();

// Time, chance and timers belong to the runtime, so that the simulation owns them.
const WORLD =
  /\b(Date\.now|new Date\(\)|Math\.random|performance\.now|process\.hrtime|setTimeout|setInterval|setImmediate|randomBytes|randomUUID)\b/;
const MAY_TOUCH_WORLD = /^src\/(runtime|rpc|admin|admin-server|cli|console|fence|node|recovery|watchdog)\//;

/** What can hold the event loop until a share or the network responds. `opendir` stats entries of unknown type there. */
const BLOCKING = {
  fs: /Sync$|^opendir$|^\*$/,
  "fs/promises": /^opendir$|^\*$/,
  child_process: /^[a-z*]/,
  os: /^(userInfo|homedir|\*)$/,
};

/** Directories and files that may use any of it, or the calls that are named. Each has its reason. */
const MAY_BLOCK = {
  // No serving node runs these.
  "cli/": "all",
  "testing/": "all",
  "node/check-config.ts": "all",
  "watchdog/watchdog.ts": "all",
  "watchdog/report.ts": "all",
  "node/preflight/": "all",
  "recovery/": "all",
  // Threads and processes of their own, and what starts them.
  "auth/": "all",
  "fence/launcher.ts": "all",
  "fence/program.ts": "all",
  "watchdog/launch.ts": "all",
  "watchdog/processes.ts": "all",
  "watchdog/process-tree.ts": "spawnSync",
  "watchdog/program-link.ts": "all",
  "vfs/stat-worker.ts": "all",
  // The data directory, the package and /proc are local.
  "storage/": "all",
  "console/server.ts": "readFileSync",
  "watchdog/link.ts": "rmSync",
  "watchdog/protocol.ts": "openSync rmSync",
  "node/configured-fence.ts": "existsSync",
  "node/data-directory.ts": "all",
  "node/owner.ts": "all",
  "node/open-storage.ts": "existsSync",
  "node/open-users.ts": "chmodSync statSync",
  "node/virtual-ips/host.ts": "readFileSync",
  "runtime/version.ts": "readFileSync",
  "vfs/ownership.ts": "readFileSync",
  // Before the node serves, or as it exits.
  "node/certificates.ts": "readFileSync",
  "node/paths.ts": "existsSync homedir",
  "node/replacement.ts": "renameSync rmSync",
  "node/rights.ts": "statSync",
  "protocols/webdav/certificate.ts": "readFileSync",
  // In a client, once for each connection.
  "client/connection/certificates.ts": "readFileSync",
  "runtime/log-sink.ts": "fstatSync openSync writeSync",
  "node/yaml-file.ts": "readFileSync",
  // On local storage only.
  "vfs/directory-entries.ts": "opendir",
  // Its `lstatSync` is of /proc.
  "vfs/posix-stat.ts": "fstatSync lstatSync",
  // These calls ask no storage: see their comments. `getSync` and `getOwnSync` are for the stat worker.
  "vfs/direct-io.ts": "koffi",
  "vfs/extended-attributes.ts": "koffi",
  "vfs/linux-calls.ts": "closeSync koffi",
  "vfs/posix-walk.ts": "closeSync",
  // These call `koffi` on a thread of the pool.
  "fence/ceph.ts": "koffi",
  "vfs/exact-times.ts": "koffi",
  "vfs/system-call.ts": "koffi",
};

/** The calls that a file imports and may not use. */
function blockingCalls(name, text) {
  const used = /(from |import\()"koffi"/.test(text) ? ["koffi"] : [];
  for (const [, list, module] of text.matchAll(/^import (?!type )([^;]*?) from "node:([\w/]+)"/gm)) {
    const names = list.startsWith("{") ? list.slice(1, -1).split(",") : ["*"];
    const values = names.map((each) => each.trim().split(" ")[0]).filter((each) => each !== "type");
    used.push(...values.filter((each) => BLOCKING[module]?.test(each)));
  }
  const [, allowed = ""] = Object.entries(MAY_BLOCK).find(([place]) => name.startsWith(`src/${place}`)) ?? [];
  return allowed === "all" ? [] : used.filter((call) => !allowed.split(" ").includes(call));
}

for (const path of sources(join(root, "src"))) {
  const name = relative(root, path).replaceAll("\\", "/");
  const text = readFileSync(path, "utf8");
  const floor = name.split("/")[1];
  const imports = importsOf(path, text);
  graph.set(name.slice("src/".length), imports);
  const others = imports.filter((file) => floor !== "filenode" || !SHARED_RULES.test(file));
  for (const other of new Set(others.map((file) => file.split("/")[0])))
    if (other !== floor && other !== "gen" && !FLOORS[floor]?.includes(other))
      problems.push(`${name}: src/${floor} must not import src/${other}`);
  if (!name.startsWith("src/wire/") && /from "(\.\.\/)+gen\//.test(text))
    problems.push(`${name}: imports src/gen; go through src/wire`);
  if (floor === "protocols" && /\/filenode\/(?!api\.js")/.test(text))
    problems.push(`${name}: a protocol knows the file node by filenode/api.ts alone`);
  if (name.startsWith("src/filenode/calls/") && PAST_RESOLVE.test(text))
    problems.push(
      `${name}: a call reaches a share through resolve.ts, or through a handle that came from it`,
    );
  if (floor === "filenode" && !name.startsWith("src/filenode/commit/") && PAST_POLICY.test(text))
    problems.push(`${name}: only filenode/commit decides whether a response waits for a commit; ask modeOf`);
  if (name !== "src/wire/channels.ts" && /\bnew Client\(/.test(text))
    problems.push(`${name}: makes a gRPC client; take openChannel, whose options hold for all`);
  problems.push(...textDecisions(name, text));
  for (const call of blockingCalls(name, text))
    problems.push(
      `${name}: ${call} can block the event loop; use an asynchronous call, or give the reason in MAY_BLOCK of scripts/check-house-rules.mjs`,
    );
  if (!MAY_TOUCH_WORLD.test(name)) checkTimeAndChance(name, text);
}

/** A seed has to give the same run, so the simulated worlds and their oracle follow the product's rule. */
const SIMULATED = ["cluster-world", "core-world", "log-oracle"].map((name) =>
  join(root, "test", "simulation", name),
);
for (const directory of SIMULATED.filter((each) => existsSync(each)))
  for (const path of sources(directory)) checkTimeAndChance(relative(root, path), readFileSync(path, "utf8"));

function checkTimeAndChance(name, text) {
  text.split("\n").forEach((line, i) => {
    const code = line.replace(/\/\/.*$/, "").replace(/^\s*\*.*$/, "");
    // A socket of our own declares the method of that name.
    const hit = WORLD.exec(code.replace(/^ +setTimeout\(\w+: /, ""));
    if (hit)
      problems.push(`${name}:${i + 1}: ${hit[1]} outside src/runtime; take a Clock, Scheduler or Random`);
  });
}

const checked = new Set();
function findCycles(file, way) {
  if (way.includes(file))
    problems.push(`import cycle: ${[...way.slice(way.indexOf(file)), file].join(" -> ")}`);
  if (checked.has(file) || !ACYCLIC.some((directory) => file.startsWith(directory))) return;
  checked.add(file);
  for (const next of new Set(graph.get(file))) findCycles(next, [...way, file]);
}
for (const file of graph.keys()) findCycles(file, []);

/** Phrases that users would have to translate, and the term to write instead. */
const PHRASES = [
  [/half of the times/, "p50"],
  [/99 of 100/, "p99"],
  [/address that moves/, "virtual IP"],
  [/data folder/, "data directory"],
  [/held folder/, "directory delegation"],
  [/direct line/, "raw TCP transport"],
  [/\bplain handle/, "non-durable handle"],
  [/in other letters/, "case-insensitive"],
  [/NTLM 2/, "NTLMv2"],
  [/has to be given/, "required"],
  [/processor time/i, "CPU time"],
  [/\banew\b/, "again"],
  [/\bunder way\b/, "in flight, or in progress"],
  [/\b(somebody|whoever)\b/i, "the client, node or user that is meant"],
];

function checkWords(path, shownOf) {
  readFileSync(path, "utf8")
    .split("\n")
    .forEach((line, i) => {
      for (const [phrase, term] of PHRASES) {
        const hit = phrase.exec(shownOf(line));
        if (hit) problems.push(`${relative(root, path)}:${i + 1}: "${hit[0]}"; write: ${term}`);
      }
    });
}

// The texts of src/state are replicated; src/wire/reword.ts translates them.
const KEEPS_WORDS = /^src\/(state\/|testing\/|wire\/reword\.ts)/;
const stringsOf = (line) =>
  /^\s*(\/\/|\/?\*)/.test(line) ? "" : (line.match(/"[^"]* [^"]*"|`[^`]*`/g) ?? []).join("\n");
for (const path of sources(join(root, "src")))
  if (!KEEPS_WORDS.test(relative(root, path))) checkWords(path, stringsOf);
for (const page of pagesOf(root)) {
  checkWords(join(root, page), (line) => line);
  for (const line of longLinesOf(readFileSync(join(root, page), "utf8")))
    problems.push(`${page}:${line}: longer than ${COLUMNS} columns; run node scripts/wrap-prose.mjs ${page}`);
}

/** A guide shows one path through a task. The manual has no limit in total, so details move to the reference. */
const GUIDE_WORDS_MAX = 1_200;
const GUIDES = /^docs\/(start\.md|operating\/|clients\/|coding\/(?!library\.md|resume-keys-reference\.md))/;

for (const page of pagesOf(root).filter((name) => GUIDES.test(name))) {
  const pieces = readFileSync(join(root, page), "utf8").split(/\s+/);
  const words = pieces.filter((piece) => /\w/.test(piece)).length;
  if (words > GUIDE_WORDS_MAX)
    problems.push(
      `${page}: ${words} words, and a guide has at most ${GUIDE_WORDS_MAX}; move details to docs/reference`,
    );
}

/** Words that no identifier and no file name has, and the term to write instead. */
const INVENTED_WORDS = [
  [/^doors?$/i, "listener"],
  [/^patien(ce|t|tly)$/i, "timeout"],
  [/^wish(es|ed)?$/i, "options"],
  [/^riders?$/i, "piggybacked"],
  [/^doom(s|ed)?$/i, "to be closed"],
  [/^fates?$/i, "outcome"],
  [/^crowd(s|ed|ing)?$/i, "index"],
  [/^standstill$/i, "self-fence"],
  [/^belonging$/i, "ownership"],
  [/^anew$/i, "again"],
  [/^founders?$/i, "initial member"],
  [/^companion(s|ship)?$/i, "watchdog"],
];
/** Names that releases offered or that become JSON, and those that are named after them. */
const KEPT_NAMES = new Set(["IBeginAnew", "beginAnew", "doomed"]);
const NOT_CODE =
  /\/\/.*|\/\*[^]*?\*\/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`|\/(?<=[(,:=]\s*\/)(?:\\.|[^/\\\n])+\//g;

for (const top of ["src", "test", "bench"].filter((name) => readdirSync(root).includes(name)))
  for (const path of sources(join(root, top))) {
    const file = relative(root, path);
    const names = new Set(`${file} ${readFileSync(path, "utf8").replace(NOT_CODE, " ")}`.match(/\w+/g));
    for (const name of names)
      for (const word of KEPT_NAMES.has(name) ? [] : name.split(/_|(?<=[a-z])(?=[A-Z])/)) {
        const [, term] = INVENTED_WORDS.find(([invented]) => invented.test(word)) ?? [];
        if (term !== undefined) problems.push(`${file}: "${word}" in the name ${name}; write: ${term}`);
      }
  }

/** Ways to seed a random test that the soak cannot change, or that no run can repeat. */
const OWN_SEED =
  /\bSEED"?\]? (\?\?|\|\|)|\bSEED = \d|\bseed: [\d_]+, numRuns|\blet seed = \d| = (new Prng\(\[|Prng\.fromSeed\()(?![^;]*(seed|SEED))|\bMath\.random\(/;
/** The simulator's tests list seeds that reach rare situations; `make sim` tries new ones. The runner's tests quote this rule. */
const MAY_SEED = /^test\/(soak\.ts|simulation\/|testing\/|runner\/)/;

for (const path of existsSync(join(root, "test")) ? sources(join(root, "test")) : []) {
  const file = relative(root, path);
  if (MAY_SEED.test(file)) continue;
  const text = readFileSync(path, "utf8");
  const isSeeded = /\bseeds?Or\(/.test(text);
  text.split("\n").forEach((line, i, lines) => {
    const isOwn = OWN_SEED.test(line) || (!isSeeded && /\bfc\.(assert|check|sample)\(/.test(line));
    if (isOwn && !lines[i - 1]?.includes("The seed is fixed, because"))
      problems.push(
        `${file}:${i + 1}: take the seed from seedOr or seedsOr in test/soak.ts, or write above it: // The seed is fixed, because ...`,
      );
  });
}

problems.push(...unwiredExports(root));

if (problems.length > 0) {
  console.error(problems.join("\n"));
  process.exit(1);
}
