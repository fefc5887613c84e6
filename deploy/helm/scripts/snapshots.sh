# Saves a snapshot at the pod's start and then every hour, and keeps $1 of them.
cd /var/lib/holdfast || exit
# The node reads backup-result, and warns if it tells of a failure or grows old. The next pod may save no snapshots.
trap 'rm -f backup-result; exit' TERM
# A shell runs its trap only between commands, or in `wait`.
run() { "$@" & wait $!; }

# The snapshots share the node's volume, so they get at most a quarter of it. The newest always stays.
prune() {
  limit=$(($(stat -f -c '%b * %S' .) / 4096))
  set -- snapshots/*.snapshot
  while [ $# -gt 1 ] && [ "$(du -sk snapshots | cut -f 1)" -gt "$limit" ]; do
    rm -v "$1"
    shift
  done
}

[ -e backup-result ] || : >backup-result
while :; do
  run sleep 10
  run holdfast snapshot save snapshots --keep "$1"
  case $? in
    0) prune; echo success >backup-result; run sleep 3590 ;;
    # The cluster is starting, or is down, which has its own alerts.
    4) ;;
    *) echo "kubectl logs POD -c snapshots says why" >backup-result; run sleep 290 ;;
  esac
done
