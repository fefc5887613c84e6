#!/bin/sh
# The package's preinst and prerm. It changes nothing: it only stops dpkg where going on would harm.
set -eu
runtime=${DPKG_ROOT:-}/usr/lib/holdfast/node

reject() {
  echo "holdfast: $1. Next: $2" >&2
  exit 1
}

# A node loads modules, threads and child processes from these files long after its start. Stopping it here would let
# one run of apt on all hosts stop the cluster.
require_stopped() {
  for exe in $(find /proc/[0-9]*/exe -maxdepth 0 -lname "$runtime" 2>/dev/null); do
    # A container may have another file at that path.
    if [ "$exe" -ef "$runtime" ]; then
      pid=${exe#/proc/}
      reject "process ${pid%/exe} runs from this package" "$1"
    fi
  done
}

# npm's command would hide this one, or be overwritten by it. A later npm uninstall would then remove this one.
require_no_npm_command() {
  for command in /usr/local/bin/holdfast /usr/bin/holdfast; do
    case $(readlink "${DPKG_ROOT:-}$command") in
      */node_modules/holdfast/*)
        reject "$command was installed by npm" "stop its node, and run npm uninstall --global holdfast. See docs/operating/upgrades.md"
        ;;
    esac
  done
}

case $DPKG_MAINTSCRIPT_NAME:$1 in
  preinst:install) require_no_npm_command ;;
  preinst:upgrade) require_stopped "systemctl stop holdfast holdfast-companion, or end that process" ;;
  prerm:remove) require_stopped "holdfast uninstall, or end that process" ;;
esac
