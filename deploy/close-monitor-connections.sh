#!/bin/sh
# Closes this host's TCP connections to one Ceph monitor. holdfast-monitors@.service runs it with CAP_NET_ADMIN.
# The argument is a file with one ADDRESS:PORT of a monitor on each line. Destinations come from that file only.
# The request is one line: a monitor's IP address, and optionally a local port, which selects a single connection.
# The response is "closed COUNT", or the reason for a failure.
set -euf
exec 2>&1

fail() {
  echo "$1"
  exit 1
}

request=$(head -c 64)
read -r address local_port <<END
$request
END
case $local_port in
  *[!0-9]*) fail "the local port is not a number" ;;
esac

destinations=
while read -r monitor || [ -n "$monitor" ]; do
  case $monitor in
    "$address":*[!0-9]*) ;;
    "$address":[1-9]* | "[$address]":[1-9]*) destinations="${destinations:+$destinations or }dst $monitor" ;;
  esac
done <"$1"
[ -n "$destinations" ] || fail "$1 does not list that monitor"

closed=$(ss --kill --tcp --numeric --no-header "( $destinations )${local_port:+ and sport = :$local_port}")
echo "closed $(printf %s "$closed" | grep -c .)"
