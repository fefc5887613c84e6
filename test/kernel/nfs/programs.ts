import { type Program, PROGRAMS } from "../programs.js";

/** SQLite retries while the other mount has the lock. */
const inserts = (mount: string, ...values: number[]) =>
  `sqlite3 -cmd '.timeout 60000' ${mount}/db '${values.map((n) => `insert into t values (${n});`).join(" ")}'`;

/** A second run with `options`, at the other mount, has to find nothing to transfer. */
export const rsync = (options: string): Program => ({
  run: `rsync -a $TREE/ copy; changes=$(rsync ${options} $TREE/ $B/copy); echo "$changes"; [[ $changes != *'>'* ]]`,
  check: "diff -r $TREE copy",
});

/** Those of SMB mounts, and what only a POSIX mount can do: owners, modes, links, and locks without `nobrl`. */
export const NFS_PROGRAMS: Readonly<Record<string, Program>> = {
  ...PROGRAMS,
  tar: {
    run: `tar -C $TREE -c --owner=7 --mode=a-w 1/1 1/2 -C /etc os-release | tar -x; ln 1/1 hard
      cmp $TREE/1/1 $B/hard; test "$(stat -c '%u %a' $B/1/2)" = '7 444'; test "$(readlink $B/os-release)" = "$(readlink /etc/os-release)"`,
    check: "cmp $TREE/1/1 hard; cmp $TREE/1/2 1/2",
  },
  rsync: rsync("-ai"),
  git: {
    run: `${PROGRAMS["git"]?.run}; git gc -q; git clone -q --template= $B clone; cmp clone/1 1`,
    check: `${PROGRAMS["git"]?.check}; cmp clone/2 $TREE/1/2`,
  },
  SQLite: {
    run: `sqlite3 db 'create table t(n)'
      ${inserts("$A", 1, 2)} & ${inserts("$B", 3, 4)} || { wait; exit 1; }; wait $!`,
    check: `test "$(sqlite3 -readonly db 'pragma integrity_check; select sum(n) from t')" = $'ok\\n10'`,
  },
  // Clients see each other's writes from a close to the next open.
  appends: {
    run: "echo first >>log; echo second >>$B/log; echo third >>log",
    check: "printf 'first\\nsecond\\nthird\\n' | cmp - log",
  },
};
