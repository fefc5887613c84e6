# A script of release 0.4.0 with every flag and form of `holdfast lock`. It prints what it sees.
name=$1

first=$(holdfast lock "$name" -- sh -c 'echo "$HOLDFAST_TOKEN"')
holdfast lock "$name" --wait 1m -- sh -c '[ "$HOLDFAST_TOKEN" -gt "$0" ] && [ "$HOLDFAST_LOCK" = "$1" ] && exit 7' "$first" "$name"
echo "next holder $?"
holdfast lock "$name" --life 60s --share demo -- holdfast lock "demo:/.locks/$name" --wait 0 -- echo twice
echo "held $?"
holdfast lock "$name" --shared -- holdfast lock "$name" --shared --wait 1m -- true
echo "shared $?"
holdfast lock "$name" -- /no/such/program
echo "missing $?"
