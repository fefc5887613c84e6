/** Programs that open the same files again and again, which is what NFS delegations are for. */
import assert from "node:assert/strict";
import { script } from "../../test/kernel/client.js";
import type { Guest } from "../../test/lab/guest/guest.js";
import { GuestProgram } from "./guest-program.js";
import { secondsSince } from "./waiting.js";

export const EVERYDAY_PROGRAMS = { gcc: "gcc libc6-dev", python3: "python3", sqlite3: "sqlite3" };

const IMPORTS = "import argparse, email.message, http.client, json, logging, tempfile";
const TURNS = 50;
/** Holdfast delegates a file at its second open, so the third run is the first to gain. */
const RUNS = ["first", "second", "third"];

/** Makes /programs.tar in the guest: a C file with its headers, the modules of IMPORTS, and a database. */
export const PACK_INPUTS = String.raw`
  mkdir /inputs; cd /inputs
  for header in netdb pthread signal stdio stdlib string sys/stat unistd; do echo "#include <$header.h>"; done >main.c
  cp -L --parents $(gcc -M main.c | grep -o '/usr/include[^ ]*' | sort -u) .
  cp -r usr/include searched
  cp -Lp --parents $(/usr/bin/python3 -S -v -c '${IMPORTS}' 2>&1 | grep -oE '/usr/lib/python[^ ]*\.(pyc?|so)' | sort -u) .
  sqlite3 read.db 'create table t(n)'; cp read.db written.db
  tar cf /programs.tar .`;

/** No two of them share a file. */
const COMMANDS = {
  "compile a file": "gcc --sysroot=. -fsyntax-only main.c",
  "`grep -r`": "grep -rc define searched",
  "Python imports": `PYTHONHOME=$PWD/usr /usr/bin/python3 -BS -c '${IMPORTS}'`,
  "50 SQLite queries": `sqlite3 read.db '${"select count(*) from t;".repeat(50)}'`,
  "10 SQLite transactions": `sqlite3 written.db '${"insert into t values (1);".repeat(10)}'`,
};

/** For each line, reads the counter twice, and then increments it. */
const TAKE_TURN = String.raw`
  while (my $expected = <STDIN>) {
    for my $writes (0, 0, 1) {
      sysopen(my $file, $ARGV[0], $writes ? O_RDWR : O_RDONLY) or die "open: $!";
      sysread($file, my $count, 16) or die "read: $!";
      $count == $expected or die "the counter is $count, not $expected";
      !$writes || sysseek($file, 0, 0) && syswrite($file, $count + 1) or die "write: $!";
      close $file or die "close: $!";
    }
    print "\n";
  }`;

/** Milliseconds, by row. The other guest fills the directory, so that the first runs find nothing cached. */
export async function programTimes(
  [guest, other]: readonly [Guest, Guest],
  path: string,
): Promise<Map<string, number>> {
  await script(other, `mkdir ${path}; cd ${path}; tar xf /programs.tar --no-same-owner; echo 0 >counter`);
  const times = new Map<string, number>();
  for (const [name, command] of Object.entries(COMMANDS))
    for (const run of RUNS) {
      const output = await script(guest, `TIMEFORMAT=%R; { time ${command} >/dev/null; } 2>&1`, path);
      assert.match(output, /^[\d.]+\s*$/, `${command} in ${path} says ${output}`);
      times.set(`${name}, ${run} run`, 1000 * Number(output));
    }
  const players = [guest, other].map((each) => new GuestProgram(each, TAKE_TURN, `${path}/counter`));
  const began = performance.now();
  for (let turn = 0; turn < TURNS; turn++) await players[turn % 2]?.ask(`${turn}`);
  times.set(`two clients take ${TURNS} turns on one file`, 1000 * secondsSince(began));
  await Promise.all(players.map((player) => player.end()));
  return times;
}
