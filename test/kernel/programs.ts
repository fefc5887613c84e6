import type { Result } from "../lab/processes.js";
import type { Call } from "./trace.js";

/** One run of a program. */
export interface Round {
  readonly program: string;
  /** Its directory in the share. */
  readonly name: string;
  readonly result: Result;
  readonly calls: readonly Call[];
}

/** A piece of work. It has an empty directory, which two mounts show as $A and $B, and a third with `nobrl` as $NOBRL. */
export interface Program {
  /** Runs in the guest, in $A. */
  readonly run: string;
  /** Runs on the storage, in the directory of a round that has succeeded. */
  readonly check: string;
}

/** Makes the small source tree that guest and storage have as $TREE. */
export const MAKE_TREE =
  "for d in 1 2; do mkdir -p $TREE/$d; for f in 1 2 3; do seq $d$f$f >$TREE/$d/$f; done; done";

const FIO =
  "fio --name=verify --size=512k --bs=16k --rw=randwrite --ioengine=psync --verify=crc32c --verify_fatal=1 --verify_state_save=0 --thread";

/** Takes turns with the other mount. Unlike a shell, it learns of a write that fails at the close. */
const APPEND_LOCKED = String.raw`
  use Fcntl qw(:flock); my ($directory, $line) = @ARGV;
  for (1 .. 3) {
    open(my $lock, ">>", "$directory/lock") or die "open: $!"; flock($lock, LOCK_EX) or die "flock: $!";
    open(my $log, ">>", "$directory/log") or die "open: $!"; print $log "$line\n"; close $log or die "close: $!";
    flock($lock, LOCK_UN) or die "unlock: $!";
  }`;

/** Printed for a call that has failed although it was done: its request has arrived, and its response has not. */
export const UNANSWERED = "done, but not answered";

/** An rmdir is one message, whereas a mkdir can also fail in the query that follows it. */
const REMOVE_DIRECTORIES = String.raw`
  mkdir $_ or die "mkdir: $!" for 0 .. 10;
  for my $name (1 .. 10) {
    next if rmdir $name;
    $!{EAGAIN} or die "rmdir: $!";
    my $removed; 1 until $removed = rmdir $name or !$!{EAGAIN};
    print "${UNANSWERED}\n" if !$removed and $!{ENOENT};
  }`;

export const PROGRAMS: Readonly<Record<string, Program>> = {
  tar: {
    run: "tar -C $TREE -c . | tar -x --no-same-owner; diff -r $TREE $B",
    check: "diff -r $TREE .",
  },
  rsync: {
    run: `rsync -rt $TREE/ copy; changes=$(rsync -rti $TREE/ copy); [[ $changes != *'>'* ]]`,
    check: "diff -r $TREE copy",
  },
  git: {
    run: `git init -q --template=; cp $TREE/1/1 $TREE/1/2 .; git add .
      git -c user.name=test -c user.email=test@example.org -c maintenance.auto=false commit -qm first; git fsck --strict`,
    check: `export GIT_DIR=.git; git fsck --strict; for f in 1 2; do git show HEAD:$f | cmp - $TREE/1/$f; done`,
  },
  SQLite: {
    run: `sqlite3 $NOBRL/db 'create table t(n); insert into t values (1); insert into t values (2); insert into t values (3)'`,
    check: `test "$(sqlite3 -readonly db 'pragma integrity_check; select sum(n) from t')" = $'ok\\n6'`,
  },
  fio: { run: `${FIO} --end_fsync=1`, check: `${FIO} --verify_only` },
  directories: { run: `perl -e '${REMOVE_DIRECTORIES}'`, check: 'test "$(ls)" = 0' },
  // The first writer keeps the file open, with its bytes in its cache.
  appends: {
    run: "exec 3>>log; echo first >&3; echo second >>$B/log; exec 3>&-; sync log $B/log",
    check: "printf 'first\\nsecond\\n' | cmp - log",
  },
  // With the file open on both mounts neither caches its locks: Linux can lose those by itself (docs/clients/smb.md).
  locks: {
    run: `exec 8>>$A/lock 9>>$B/lock
      perl -e '${APPEND_LOCKED}' $A a & perl -e '${APPEND_LOCKED}' $B b || { wait; exit 1; }; wait $!`,
    check: "sort log | cmp - <(printf '%s\\n' a a a b b b)",
  },
};
