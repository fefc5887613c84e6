import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { script } from "../../test/kernel/client.js";
import type { Guest } from "../../test/lab/guest/guest.js";
import { mountNfs, nfsClientPrograms, startNfsClient } from "../../test/lab/guest/nfs-mount.js";
import type { Lab } from "../../test/lab/lab.js";
import { CHECKOUT } from "../../test/lab/network.js";
import { GuestProgram, PERL } from "./guest-program.js";
import { EVERYDAY_PROGRAMS, PACK_INPUTS, programTimes } from "./nfs-programs.js";
import type { NfsServer } from "./nfs-server.js";
import { ownRates } from "./own-rate.js";
import { inTurn, type Report, Results } from "../results.js";
import { onStorage } from "./storage.js";
import { say, secondsSince } from "./waiting.js";

export const NFS_PROGRAMS = { ...nfsClientPrograms(), ...PERL, ...EVERYDAY_PROGRAMS, git: "git" };

const FILES = 200;
/** By then V8 has compiled the hot paths, and the nodes have finished probing their mounts. */
const WARM_UP_FILES = 1_000;
const AT_ONCE = 8;
const STORAGE = "the mount alone";
const MEGABYTES = 64;
const STEP_EVERY_MS = 20;
const STEPS_AROUND_KILL = 10;

/** Does the step that a line names to all its files. */
const SMALL_FILES = String.raw`
  my ($directory, $count) = @ARGV;
  my $data = "x" x 4096;
  mkdir $directory or die "mkdir: $!";
  sysopen(my $locked, "$directory.lock", O_RDWR | O_CREAT) or die "open: $!";
  my ($file, $bytes);
  my %steps = (
    create => sub { sysopen($file, $_, O_WRONLY | O_CREAT | O_EXCL) && syswrite($file, $data) == 4096 && close $file },
    open => sub { sysopen($file, $_, O_RDONLY) && sysread($file, $bytes, 4096) && $bytes eq $data && close $file },
    rename => sub { rename $_, "$_.old" },
    delete => sub { unlink "$_.old" },
    lock => sub { flock($locked, LOCK_EX) && flock($locked, LOCK_UN) },
  );
  while (my $line = <STDIN>) {
    my ($step) = $line =~ /^(\w*)/;
    if ($step) { $steps{$step}->() or die "$step $_: $!" for map { "$directory/$_" } 1 .. $count }
    print "\n";
  }`;
const SMALL_STEPS = [
  "create, write 4 KB, close",
  "open, read 4 KB, close",
  "rename",
  "delete",
  "lock, unlock",
];

/** Holds a lock, and appends each line with an fsync. */
const WRITER = String.raw`
  sysopen(my $file, $ARGV[0], O_WRONLY | O_CREAT | O_EXCL) or die "open: $!";
  flock($file, LOCK_EX) or die "flock: $!";
  while (my $line = <STDIN>) { syswrite($file, $line) && $file->sync or die "write: $!"; print "\n" }`;

/** Opens that file for each line, and must not get the lock. */
const RIVAL = String.raw`
  while (<STDIN>) {
    sysopen(my $file, $ARGV[0], O_RDWR) or die "open: $!";
    flock($file, LOCK_EX | LOCK_NB) and die "two clients have one lock";
    $!{EWOULDBLOCK} or die "flock: $!";
    close $file or die "close: $!";
    print "\n";
  }`;

const pointOf = (server: NfsServer) => `/mounts/${server.directory}`;
/** So that a read reaches the server. */
const dropCache = (guest: Guest) => script(guest, "echo 1 >/proc/sys/vm/drop_caches");

/** By READ requests, since the mount. */
async function bytesFetched(guest: Guest, server: NfsServer): Promise<number> {
  const mounts = await guest.must(["cat", "/proc/self/mountstats"]);
  return Number(/bytes:\s+(?:\d+ ){4}(\d+)/.exec(mounts.slice(mounts.indexOf(` ${pointOf(server)} `)))?.[1]);
}

/** Files a second, by row. The programs divide the files among them, in a directory each. */
async function smallFiles(
  lab: Lab,
  guest: Guest,
  server: NfsServer,
  name: string,
  count = 1,
): Promise<Map<string, number>> {
  const names = Array.from({ length: count }, (_, n) => `${name}-${n}`);
  const programs = names.map(
    (each) => new GuestProgram(guest, SMALL_FILES, `${pointOf(server)}/${each}`, String(FILES / count)),
  );
  const askAll = (line = "") => Promise.all(programs.map((program) => program.ask(line)));
  const rates = new Map<string, number>();
  for (const step of SMALL_STEPS) {
    if (step.startsWith("open")) await dropCache(guest);
    await askAll();
    const began = performance.now();
    await askAll(step);
    rates.set(`${count > 1 ? `${count} programs: ` : ""}${step}, files/s`, FILES / secondsSince(began));
  }
  await Promise.all(programs.map((program) => program.end()));
  for (const each of names)
    assert.deepEqual(
      readdirSync(onStorage(lab, server.directory, each)),
      [],
      `${server.name} has left files`,
    );
  return rates;
}

/** Makes /tree.tar of the protocols' sources. Their repository stays on the guest's disk, in /tree.git. Prints how many they are. */
const MAKE_TREE = `
  tar cf /tree.tar .; git init -q --bare /tree.git
  export GIT_DIR=/tree.git GIT_WORK_TREE=.
  git add .; git -c user.name=bench -c user.email=bench@example.org commit -qm tree; git ls-files | wc -l`;

/** Files a second, by row. */
async function sourceTree(
  guest: Guest,
  server: NfsServer,
  name: string,
  files: number,
): Promise<Map<string, number>> {
  const path = `${pointOf(server)}/${name}`;
  const rateOf = async (command: string) => {
    const output = await script(guest, `TIMEFORMAT=%R; { time ${command}; } 2>&1`, path);
    assert.match(output, /^[\d.]+\s*$/, `${server.name}: ${command} says ${output}`);
    return files / Number(output);
  };
  const status = "git --git-dir=/tree.git --work-tree=. status --porcelain";
  await guest.must(["mkdir", path]);
  const extracted = await rateOf("tar xf /tree.tar --no-same-owner");
  // The first run compares the content, and updates the index.
  await rateOf(status);
  await script(guest, "echo 3 >/proc/sys/vm/drop_caches; git --version");
  return new Map([
    ["`tar x` of a source tree, files/s", extracted],
    ["`git status` of it with a cold cache, files/s", await rateOf(status)],
  ]);
}

/** Megabytes a second, by row. The guest has the source in /large. */
async function largeFile(
  lab: Lab,
  guest: Guest,
  server: NfsServer,
  name: string,
): Promise<Map<string, number>> {
  const path = `${pointOf(server)}/${name}`;
  const rateOf = async (operands: string) => {
    const report = await script(guest, `dd bs=1M ${operands} 2>&1`);
    return MEGABYTES / Number(/copied, (\S+) s/.exec(report)?.[1]);
  };
  const write = await rateOf(`if=/large of=${path} conv=fsync`);
  await dropCache(guest);
  const before = await bytesFetched(guest, server);
  const read = await rateOf(`if=${path} of=/dev/null`);
  assert.ok(
    (await bytesFetched(guest, server)) - before >= MEGABYTES * 1e6,
    "the client has read from its cache",
  );
  const stored = createHash("md5").update(readFileSync(onStorage(lab, server.directory, name)));
  const seen = await script(guest, `cmp /large ${path}; rm ${path}; md5sum </large`);
  assert.equal(stored.digest("hex"), seen.slice(0, 32), `${server.name}: the bytes on the storage`);
  return new Map([
    [`write ${MEGABYTES} MB and fsync, MB/s`, write],
    [`read ${MEGABYTES} MB, MB/s`, read],
  ]);
}

/** The longest waits in seconds, by row. A failed call, a lost lock or a lost record ends the benchmark. */
async function pauses(
  lab: Lab,
  [one, other]: readonly [Guest, Guest],
  server: NfsServer,
  name: string,
): Promise<Map<string, number>> {
  const path = `${pointOf(server)}/${name}`;
  const writer = new GuestProgram(one, WRITER, path);
  await writer.ask("0");
  const rival = new GuestProgram(other, RIVAL, path);
  await rival.ask();
  let records = 1;
  const clients = [
    { row: "a write under a lock", step: () => writer.ask(String(records++)), longest: 0, left: Infinity },
    { row: "another client's open and lock", step: () => rival.ask(), longest: 0, left: Infinity },
  ];
  const working = Promise.all(
    clients.map(async (client) => {
      for (; clients.some(({ left }) => left > 0); await sleep(STEP_EVERY_MS)) {
        const began = performance.now();
        await client.step();
        client.longest = Math.max(client.longest, secondsSince(began));
        client.left--;
      }
    }),
  );
  await Promise.race([working, sleep(STEPS_AROUND_KILL * STEP_EVERY_MS)]);
  await server.kill(async () => {
    for (const client of clients) client.left = STEPS_AROUND_KILL;
    await working;
  });
  await Promise.all([writer.end(), rival.end()]);
  const expected = Array.from({ length: records }, (_, n) => `${n}\n`).join("");
  assert.equal(
    readFileSync(onStorage(lab, server.directory, name), "utf8"),
    expected,
    `${server.name}: the records`,
  );
  return new Map(clients.map(({ row, longest }) => [row, longest]));
}

/** `delegating` is the peer with read delegations. It runs only the programs that open their files again. */
type Servers = Readonly<Record<"peer" | "delegating" | "ours", NfsServer>>;

/** The kernel's NFS 4.1 client at each of the servers. */
export async function nfs(lab: Lab, servers: Servers, rounds: number, kills: number): Promise<Report> {
  const guests = await Promise.all([startNfsClient(lab.network, 1), startNfsClient(lab.network, 2)]);
  try {
    await Promise.all(Object.values(servers).map((server) => server.start()));
    return await compare(lab, guests, servers, rounds, kills);
  } finally {
    await Promise.all(guests.map(({ host }) => host.powerOff()));
    await Promise.all(Object.values(servers).map((server) => server.stop()));
  }
}

async function compare(
  lab: Lab,
  guests: readonly [Guest, Guest],
  { peer, delegating, ours }: Servers,
  rounds: number,
  kills: number,
): Promise<Report> {
  const [guest] = guests;
  const servers = [peer, ours];
  const all = [peer, delegating, ours];
  for (const server of all)
    for (const each of guests)
      await mountNfs(each, `${server.address}:${server.path}`, pointOf(server), [
        "vers=4.1",
        `port=${server.port}`,
      ]);
  await script(guest, `head -c ${MEGABYTES}000000 /dev/urandom >/large`);
  const files = Number(await script(guest, MAKE_TREE, `${CHECKOUT}/src/protocols`));
  for (let done = 0; done < WARM_UP_FILES; done += FILES)
    for (const server of servers) await smallFiles(lab, guest, server, `warm-up-${done}`, AT_ONCE);
  say("nfs: mounted and warmed up");

  const inRounds = async (
    count: number,
    results: Results,
    what: string,
    measure: (server: NfsServer, name: string) => Promise<Map<string, number>>,
    measured = servers,
  ) => {
    for (let round = 0; round < count; round++)
      for (const server of inTurn(measured, round))
        for (const [row, value] of await measure(server, `${what}-${round}`))
          results.add(row, server.name, value);
    say(`nfs: ${what}`);
  };
  const [rates, times, waits] = [new Results(), new Results(), new Results()];
  await inRounds(rounds, rates, "small", (server, name) => smallFiles(lab, guest, server, name));
  for (let round = 0; round < rounds; round++)
    for (const [i, rate] of ownRates(onStorage(lab, `own-${round}`), FILES).entries())
      rates.add(`${SMALL_STEPS[i]}, files/s`, STORAGE, rate);
  await inRounds(rounds, rates, "parallel", (server, name) => smallFiles(lab, guest, server, name, AT_ONCE));
  await inRounds(rounds, rates, "tree", (server, name) => sourceTree(guest, server, name, files));
  await inRounds(rounds, rates, "large", (server, name) => largeFile(lab, guest, server, name));
  await script(guests[1], PACK_INPUTS);
  await inRounds(
    rounds,
    times,
    "programs",
    (server, name) => programTimes(guests, `${pointOf(server)}/${name}`),
    all,
  );
  await inRounds(kills, waits, "kills", (server, name) => pauses(lab, guests, server, name));

  return {
    paragraphs: [
      waits.table(
        "longest wait at a kill",
        servers.map(({ name }) => waits.spread(name, "s")),
      ),
      rates.table("rate", [
        ...servers.map(({ name }) => rates.median(name)),
        rates.ratio(ours.name, peer.name),
        rates.median(STORAGE),
      ]),
      times.table("time, ms", [
        ...all.map(({ name }) => times.median(name)),
        times.ratio(ours.name, peer.name),
      ]),
    ],
    values: { ...waits.values, ...rates.values, ...times.values },
  };
}
