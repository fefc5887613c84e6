// Random accounts, shares and trees: what real Samba allows before the import, against what a node allows after it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { encodeDescriptor } from "../../src/acl/descriptor.js";
import { NAMED_RIGHTS } from "../../src/acl/rights.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { WellKnownSid } from "../../src/wire/sid.js";
import { isRoot, SERVICE_ID } from "../service-user.js";
import { repeats, seedOr, SOAK } from "../soak.js";
import { type AclNode, outputOf } from "./acl-node.js";
import {
  type FilesImport,
  SambaHost,
  type SambaImport,
  type UnixAccount,
  type UnixGroup,
} from "./samba-host.js";
import { probe, type ProbedShare, selfGrants, setAcls } from "./samba-probe.js";

const SHARES = 14;
const LOG_LINES = 20;
/**
 * Their default ACLs restrict a group, name the directory's own group, or let no owner write. In 202, the inheritable entries of a
 * Windows ACL match no user. The next three have a mask or a mode that restricts more than the others' bits. Then a Windows
 * ACL passes on less to the forced user than to everyone, and another passes nothing on. In the last two, Samba copies an ACL
 * with a mask, and a default ACL lets no owner read.
 */
const RARE_SEEDS = [
  114, 115, 116, 118, 202, 662240036, 662240051, 662240065, 1896506553, 1630600408, 1630600413, 820810002,
];
/** What plain seeds seldom or never draw. FOCUS replays one, with SEED. */
const FOCUSES = ["inheritance-flags", "inherit-permissions"] as const;
type Focus = (typeof FOCUSES)[number];
const FOCUSED_SEEDS = [1, 2, 3, 4];
const NAMES = ["anna", "ben", "carl", "dora"];
/** Samba rejects their right password, each for another reason. */
const REJECTED: readonly Partial<UnixAccount>[] = [
  { flags: "DU" },
  { passwordSet: 0 },
  { aging: "19000:::::1:" },
  { aging: "0::::::" },
  { aging: "1::1::::" },
];
/** Two differ only in case, and one has a meaning in Holdfast. */
const GROUPS = ["staff", "sales", "Sales", "administrators"].map((name, i) => ({ name, gid: 3001 + i }));
const SOURCES = ["127.0.0.9", "127.0.1.9", "127.0.1.200", "127.1.0.9"];
const HOSTS = [
  "127.0.0.",
  "127.0.1.0/25",
  "127.0.0.0/255.255.0.0",
  "127.1.0.9",
  "127. EXCEPT 127.0.1.",
  "ALL",
  "pc.example.org",
];

interface World {
  readonly host: SambaHost;
  readonly accounts: readonly UnixAccount[];
  readonly groups: readonly UnixGroup[];
}

interface Share extends ProbedShare {
  readonly settings: readonly string[];
}

class Dice {
  private readonly prng: Prng;

  constructor(
    seed: number,
    readonly focus?: Focus,
  ) {
    this.prng = Prng.fromSeed(seed);
  }

  chance(probability: number): boolean {
    return this.prng.chance(probability);
  }

  pick<T>(values: readonly T[]): T {
    return this.prng.pick(values);
  }

  some<T>(values: readonly T[], probability: number): T[] {
    return values.filter(() => this.chance(probability));
  }

  /** Mostly modes that people use, so that much is reachable. */
  mode(directory: boolean): number {
    const bits = () => this.pick([0, 1, 2, 3, 4, 5, 6, 7]);
    if (this.chance(0.2)) return (bits() << 6) | (bits() << 3) | bits();
    if (!directory) return this.pick([0o644, 0o664, 0o666, 0o640, 0o660, 0o600, 0o444, 0o711, 0o755, 0o604]);
    const common = this.focus === "inherit-permissions" ? [0o2770, 0o2775, 0o3770] : [0o755, 0o775, 0o777];
    return this.pick([...common, 0o777, 0o2775, 0o2770, 0o770, 0o750, 0o1777, 0o3775, 0o711, 0o773]);
  }
}

async function makeWorld(dice: Dice): Promise<World> {
  const hasOwnGroups = dice.chance(0.5);
  const accounts: UnixAccount[] = [
    ...NAMES.map((name) => ({ name })),
    { name: "eve", ...dice.pick(REJECTED) },
    { name: "service", flags: null },
  ].map((account, i) => ({
    ...account,
    uid: 2001 + i,
    gid: hasOwnGroups ? 2001 + i : dice.pick([3001, 3001, 3002]),
  }));
  const groups = [
    ...GROUPS.map((group) => ({ ...group, members: dice.some([...NAMES, "service"], 0.45) })),
    ...(hasOwnGroups ? accounts.map(({ name, gid }) => ({ name, gid, members: [] })) : []),
  ];
  return { host: await SambaHost.create(accounts, groups), accounts, groups };
}

function settingsOf(dice: Dice): string[] {
  const group = () => dice.pick(GROUPS).name;
  const list = () =>
    [
      dice.pick(NAMES),
      ...dice.some(
        [dice.pick(NAMES).toUpperCase(), `@${group()}`, `+${group()}`, "@STAFF", "staff", "root"],
        0.5,
      ),
    ].join(" ");
  const choices: [probability: number, setting: string][] = [
    [0.85, "writeable = yes"],
    [0.25, `valid users = ${list()}`],
    [0.03, `invalid users = ${list()}`],
    [0.15, `read list = ${list()}`],
    [0.25, `write list = ${list()}`],
    [0.12, `admin users = ${dice.pick([...NAMES, `@${group()}`])}`],
    [0.3, `force group = ${dice.pick(["", "", "+"])}${group()}`],
    [0.12, `force user = ${dice.pick([...NAMES, "service", "root"])}`],
    [0.5, `create mask = ${dice.pick(["0660", "0664", "0640", "0600", "0666"])}`],
    [0.5, `directory mask = ${dice.pick(["0770", "0775", "0750", "0700", "0777"])}`],
    [0.1, `force create mode = ${dice.pick(["0060", "0004"])}`],
    [0.1, `force directory mode = ${dice.pick(["0070", "0005"])}`],
    [dice.focus === "inherit-permissions" ? 1 : 0.1, "inherit permissions = yes"],
    [0.1, "inherit acls = yes"],
    [
      { none: 0.35, "inheritance-flags": 1, "inherit-permissions": 0.1 }[dice.focus ?? "none"],
      "vfs objects = acl_xattr",
    ],
    [0.15, "acl_xattr:ignore system acls = yes"],
    [0.25, `hosts allow = 127.0.0.1 ${dice.pick(HOSTS)}`],
    [0.15, `hosts deny = ${dice.pick(HOSTS)}`],
    [0.03, "smb encrypt = required"],
  ];
  return choices.flatMap(([probability, setting]) => (dice.chance(probability) ? [setting] : []));
}

function makeShare(dice: Dice, { host, accounts, groups }: World, name: string): Share {
  const path = host.mkdir(`${name}/share`);
  const directories = [""];
  for (const each of ["a", "b", "c"]) directories.push(join(dice.pick(directories), each));
  const files = ["p", "q", "r", "s", "t"].map((each) => join(dice.pick(directories), each));
  for (const directory of directories.slice(1)) mkdirSync(join(path, directory));
  for (const file of files) writeFileSync(join(path, file), file);
  const bits = () => dice.pick(["rwx", "rwx", "r-x", "rw-", "r--", "--x", "---"]);
  const entries = (prefix: string) =>
    [
      `u:${dice.pick(accounts).uid}`,
      ...dice.some([`g:${dice.pick(groups).gid}`, `g:${dice.pick(groups).gid}`, "m:"], 0.4),
    ].map((entry) => `${prefix}${entry}:${bits()}`);
  const above = dice.chance(0.3) ? [dirname(path)] : [];
  for (const each of [...above, ...[...directories, ...files].map((entry) => join(path, entry))]) {
    const isDirectory = statSync(each).isDirectory();
    chownSync(each, dice.chance(0.15) ? 0 : dice.pick(accounts).uid, dice.pick(groups).gid);
    chmodSync(each, dice.mode(isDirectory));
    const acl = [
      ...(dice.chance(dice.focus === "inherit-permissions" ? 0.6 : 0.25) ? entries("") : []),
      ...(isDirectory && dice.chance(0.2) ? entries("d:") : []),
    ];
    if (acl.length > 0) execFileSync("setfacl", ["-m", acl.join(), each]);
  }
  // As the import advises.
  execFileSync("setfacl", ["-m", `u:${SERVICE_ID}:x`, dirname(path)]);
  return { name, path, directories, files, settings: settingsOf(dice) };
}

/** Chance seldom makes this: modes for the forced user's primary group, which the kernel counts and Samba does not. */
function makeForcedShare({ host, accounts }: World, name: string): Share {
  const path = host.mkdir(`${name}/share`);
  const [directories, files] = [
    ["a", "b"],
    ["p", "q", "a/r", "b/s"],
  ];
  for (const directory of directories) mkdirSync(join(path, directory));
  for (const file of files) writeFileSync(join(path, file), file);
  for (const [entry, mode] of Object.entries({ a: 0o750, b: 0o705, p: 0o640, q: 0o604 })) {
    chownSync(join(path, entry), 0, accounts[0]?.gid ?? 0);
    chmodSync(join(path, entry), mode);
  }
  return { name, path, directories, files, settings: ["force user = anna", "force group = Sales"] };
}

/** Under a default ACL, a `create mask` that lets no owner write gives a new file a mode that no setting names. */
function makeWriteOnceShare({ host }: World, name: string): Share {
  const path = host.mkdir(`${name}/share`);
  chownSync(path, 2002, 3001);
  chmodSync(path, 0o777);
  execFileSync("setfacl", ["-m", "d:u:2001:rwx,d:g:3001:r,d:g:3004:x", path]);
  const settings = [
    "writeable = yes",
    "force group = +staff",
    "create mask = 0464",
    "directory mask = 0700",
    "inherit permissions = yes",
    "inherit acls = yes",
  ];
  return { name, path, directories: [""], files: [], settings };
}

/** With `force user` all clients own each new file, so a default ACL that restricts the owner restricts them all. */
function makeRestrictedOwnerShare({ host }: World, name: string, more: readonly string[]): Share {
  const path = host.mkdir(`${name}/share`);
  const ownerBits = { a: "rx", b: "wx", c: "rw" };
  for (const [directory, bits] of Object.entries(ownerBits)) {
    mkdirSync(join(path, directory));
    chmodSync(join(path, directory), 0o777);
    execFileSync("setfacl", ["-m", `d:u::${bits},d:g:3001:rx`, join(path, directory)]);
  }
  const settings = ["writeable = yes", "force user = ben", ...more];
  return { name, path, directories: Object.keys(ownerBits), files: [], settings };
}

const sectionOf = ({ name, path, settings }: Share) => `[${name}]\npath = ${path}\n${settings.join("\n")}\n`;

/** Has Samba store Windows ACLs, through a second share of each tree. Some are outdated by a chmod afterwards. */
async function addWindowsAcls(
  dice: Dice,
  { host, accounts, groups }: World,
  shares: readonly Share[],
): Promise<void> {
  const users = await outputOf(host.run("pdbedit", "--list", "--verbose"));
  const sids = [
    ...new Set(users.match(/S-1-5-21-[\d-]+/g)),
    ...groups.map(({ gid }) => `S-1-22-2-${gid}`),
    `S-1-22-1-${dice.pick(accounts).uid}`,
    ...Array<string>(4).fill(WellKnownSid.EVERYONE),
    WellKnownSid.AUTHENTICATED_USERS,
    WellKnownSid.BUILTIN_USERS,
  ];
  const isFocus = dice.focus === "inheritance-flags";
  const directoryFlags = () => (isFocus ? dice.pick([[0], [0], [0, 2], [0, 1]]) : [0, 3, 3]);
  const acls = shares.flatMap((share) =>
    dice.some([...share.directories, ...share.files], 0.5).map((path) => {
      const flags = share.files.includes(path) ? [0] : directoryFlags();
      const aces = [...dice.some([false], 0.25), true, true, true, true].map((allow) => ({
        allow,
        flags: dice.pick(flags),
        mask: dice.pick([...NAMED_RIGHTS.values()]),
        sid: dice.pick(sids),
      }));
      const dacl = isFocus && dice.chance(0.2) ? null : aces;
      return { share, path, descriptor: encodeDescriptor({ control: 0, owner: null, group: null, dacl }) };
    }),
  );
  await setAcls(
    host.port,
    "anna",
    acls.map(({ share, path, descriptor }) => [`setup-${share.name}`, path, descriptor.toString("hex")]),
  );
  for (const { share, path } of dice.some(acls, 0.25)) {
    const file = join(share.path, path);
    chmodSync(file, dice.chance(0.3) ? statSync(file).mode ^ 0o2000 : dice.mode(!share.files.includes(path)));
  }
}

/** Whether the import has said that users lose this. */
function isReported(
  key: string,
  shares: readonly Share[],
  samba: SambaImport,
  files: ReadonlyMap<string, FilesImport>,
): boolean {
  const [name = "", user, action = "", path = ""] = key.split("|");
  const hasNote = (start: string, words: string) =>
    samba.notes.some((note) => note.startsWith(start) && note.includes(words));
  if (samba.leftOut.some((each) => each.name === name) || hasNote(`user ${user} `, "gets no password"))
    return true;
  if (action === "connect from") return hasNote(`[${name}]`, "clients lose access");
  const share = shares.find((each) => each.name === name);
  const root = share?.path ?? "";
  const { problems = [] } = files.get(name) ?? {};
  const about = (words: string) => (finding: { path: string; reason: string }) =>
    finding.reason.includes(words) && `${join(root, path)}/`.startsWith(`${finding.path}/`);
  if (action.startsWith("later")) return problems.some(about("new files"));
  // Without acl_xattr, Samba grants this open to all who have rwx, and then lets only the owner change anything.
  if (action === "change ACL")
    return !share?.settings.includes("vfs objects = acl_xattr") || hasNote(`[${name}]`, "change its ACL");
  // Who may read needs no right to execute.
  return action === "execute" || problems.some(about("administrators"));
}

describe("the import, judged against Samba", function () {
  this.timeout(600_000);
  let world: World | undefined;
  let node: AclNode | undefined;

  before(function () {
    if (!isRoot) this.skip();
  });
  afterEach(async function () {
    if (node !== undefined && this.currentTest?.isFailed()) {
      const { stderr } = await node.cluster.kill("n1");
      console.log(node.cluster.log("n1").split("\n").slice(-LOG_LINES).join("\n"), stderr);
    }
    await node?.cluster.destroy();
    await world?.host.destroy();
    [node, world] = [undefined, undefined];
  });

  const first = seedOr(1);
  const seeds = Array.from({ length: repeats(1, 36) }, (_, i) => first + i);
  const fixed: { seed: number; focus?: Focus }[] = [
    ...RARE_SEEDS.map((seed) => ({ seed })),
    ...FOCUSES.flatMap((focus) => FOCUSED_SEEDS.map((seed) => ({ seed, focus }))),
  ];
  const asked = FOCUSES.find((focus) => focus === process.env["FOCUS"]);
  for (const { seed, focus } of [...(SOAK ? fixed : []), ...seeds.map((seed) => ({ seed, focus: asked }))])
    it(`gives no user more access, and reports each loss: SEED=${seed}${focus ? ` FOCUS=${focus}` : ""}`, async () => {
      const dice = new Dice(seed, focus);
      const made = (world = await makeWorld(dice));
      const { host } = made;
      const shares = Array.from({ length: SHARES }, (_, i) => makeShare(dice, made, `s${i}`));
      shares.push(makeForcedShare(made, `s${SHARES}`), makeWriteOnceShare(made, `s${SHARES + 1}`));
      const windows = shares.filter(({ settings }) => settings.includes("vfs objects = acl_xattr"));
      // These get no Windows ACLs, which would replace their default ACLs.
      for (const more of [[], ["vfs objects = acl_xattr", "acl_xattr:ignore system acls = yes"]])
        shares.push(makeRestrictedOwnerShare(made, `s${shares.length}`, more));
      const setup = windows.map(({ name, path, settings }) => ({
        name: `setup-${name}`,
        path,
        directories: [],
        files: [],
        settings: [
          "writeable = yes",
          "admin users = anna",
          ...settings.filter((each) => each.includes("acl_xattr")),
        ],
      }));
      const global = dice.chance(0.3) ? `hosts allow = 127.0.0.1 ${dice.pick(HOSTS.slice(0, -1))}\n` : "";
      host.configure(global + [...shares, ...setup].map(sectionOf).join(""));
      await host.startSamba();
      await addWindowsAcls(dice, made, windows);
      const ask = (port: number) =>
        probe({ port, users: [...NAMES, "eve"], shares, sources: SOURCES, spare: host.path("spare") });
      const before = await ask(host.port);
      // With `force user`, every client acts as the owner of every new file.
      const forced = windows.filter(({ settings }) => settings.some((each) => each.startsWith("force user")));
      const asOwner = await selfGrants(
        host.port,
        forced.map(({ name }) => name),
        made.accounts.map(({ uid }) => uid),
        before,
      );
      await host.stopSamba();
      const roots = shares.map(({ path }) => path);
      execFileSync("find", [...roots, "-name", "new-*", "-prune", "-exec", "rm", "-r", "{}", "+"]);
      const trees = shares.map(
        (share) =>
          sectionOf(share) +
          execFileSync("getfacl", ["-RnpE", dirname(share.path)], { encoding: "utf8" })
            .replaceAll(/\n(?=.)/g, " ")
            .replaceAll(new RegExp(`# (file: ${host.directory})?`, "g"), ""),
      );

      host.configure(global + shares.map(sectionOf).join(""));
      const samba = await host.importSamba();
      const files = new Map<string, FilesImport>();
      for (const { name } of samba.shares) files.set(name, await host.importFiles(name));
      node = await host.startNode(samba);
      const after = await ask(node.ports.smb);

      // At Samba too, users may give themselves any access to what they have just created.
      const isOwnFile = (key: string) =>
        asOwner.has(key) || /\|(\w+)\|later (read|write|add)\|.*new-(directory-)?\1\b/.test(key);
      // The probe tries the first new files of each directory, which are others where a user could not add one.
      const isComparable = (key: string) => {
        const [share, , action = "", path] = key.split("|");
        const isSampled = [before, after].every((keys) => keys.has(`${share}||sampled|${path}`));
        return isSampled || !["sampled", "later read", "later write"].includes(action);
      };
      const gained = [...after].filter((key) => !before.has(key) && isComparable(key) && !isOwnFile(key));
      const lost = [...before].filter((key) => !after.has(key) && isComparable(key));
      const unreported = lost.filter((key) => !isReported(key, shares, samba, files));
      const differences = [
        ...gained.map((key) => `gained ${key}`),
        ...unreported.map((key) => `lost ${key}`),
      ];
      const concerned = trees.flatMap((tree, i) => {
        const lines = differences.filter((line) => line.includes(` s${i}|`));
        return lines.length === 0
          ? []
          : [`${lines.length} differences: ${lines.slice(0, 12).join(", ")}`, tree];
      });
      const who = [...made.accounts, ...made.groups].map((each) => Object.values(each).join(":")).join(" ");
      assert.ok(differences.length === 0, [differences[0], who, global, ...concerned].join("\n"));
      const kept = [...after].filter((key) => /\|(read|write|add|delete)\|/.test(key));
      assert.ok(kept.length > 100, `only ${kept.length} requests were allowed`);
      assert.ok(!before.has("|eve|log in|"));
    });
});
