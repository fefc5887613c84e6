# The first pod waits for a snapshot, unless it has data. The others get the state from it.
case $HOLDFAST_NODE_NAME in *-0) ;; *) exit 0 ;; esac
cd /var/lib/holdfast || exit
trap 'exit 1' TERM
[ -e db ] || echo "Waiting for a snapshot. Next: kubectl cp FILE $HOLDFAST_NODE_NAME:$PWD/restore.snapshot -c restore"
until [ -e db ]; do
  sleep 2
  # A file that is still being copied fails its checksum.
  [ -e restore.snapshot ] && holdfast snapshot restore restore.snapshot --config /etc/holdfast/node.yaml --yes
done
rm -f restore.snapshot
