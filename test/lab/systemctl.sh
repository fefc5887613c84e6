#!/bin/bash
# Stands in for systemctl on a host of the lab, which has no first process of its own. It runs a unit's ExecStart as its User, with
# the capability that it names, and restarts nothing. For NAME.socket it runs NAME@.service at each connection. NAME.mount
# is a line of /etc/fstab. NAME.timer never elapses.
set -u
state=/run/systemd/system
verb=$1
shift
setting() { sed -n "s/^$1=//p" "/etc/systemd/system/${2:-${unit/%.socket/@}.service}"; }
is_active() { [ -e "$state/$unit.pid" ] && grep -qs '^State:\s[^Z]' "/proc/$(<"$state/$unit.pid")/status"; }
stop() {
  is_active && kill "$(<"$state/$unit.pid")"
  while is_active; do sleep 0.1; done
}
start() {
  local command="keepalived --dont-fork --log-console --vrrp" capabilities=-all socket=
  if [ "$unit" = glusterd ]; then
    command="glusterd --no-daemon"
    socket=/run/glusterd.socket
  elif [[ $unit = holdfast-nfs || $unit = holdfast-remount.socket ]]; then
    command=$(setting ExecStart)
  elif [ "$unit" != keepalived ]; then
    capabilities+=$(setting AmbientCapabilities | sed 's/CAP_\(.*\)/,+\L\1/')
    command="setpriv --reuid=$(setting User) --regid=$(setting Group) --init-groups --no-new-privs"
    command+=" --inh-caps=$capabilities --ambient-caps=$capabilities --bounding-set=$capabilities $(setting ExecStart)"
  fi
  if [[ $unit = *.socket ]]; then
    socket=$(setting ListenStream "$unit")
    command="systemd-socket-activate --accept --inetd --listen=$socket $command"
  fi
  cd /
  rm -f "$socket"
  setsid $command </dev/null >>"/var/log/$unit.log" 2>&1 &
  echo $! >"$state/$unit.pid"
  [ -n "$socket" ] || return 0
  while is_active && [ ! -S "$socket" ]; do sleep 0.02; done
  if [ "$unit" = glusterd ]; then
    setting ExecStartPost glusterd.service.d/holdfast-socket.conf 2>/dev/null | sh -e
  else
    chown "$(setting SocketUser "$unit")" "$socket" && chmod "$(setting SocketMode "$unit")" "$socket"
  fi
}
for word; do
  [[ $word = --* ]] && continue
  unit=${word%.service}
  if [[ $unit = *.mount ]]; then
    point=$(systemd-escape --unescape --path "${unit%.mount}")
    case $verb in
      cat) awk -v point="$point" '$2 == point { print "Type=" $3 }' /etc/fstab | grep . ;;
      is-active) flock --nonblock "$state/$unit.lock" true || echo activating ;;
      # A second start joins the first.
      start) setsid --wait flock --close "$state/$unit.lock" sh -c 'grep -q " $0 " /proc/self/mounts || timeout 90 mount "$0"' \
        "$point" </dev/null >>/var/log/mount.log 2>&1 ;;
    esac || exit
    continue
  fi
  if [[ $unit = *.timer ]]; then
    case $verb in
      start | restart) touch "$state/$unit.active" ;;
      stop) rm -f "$state/$unit.active" ;;
      is-active) [ -e "$state/$unit.active" ] || exit ;;
      disable) [ "$1" != --now ] || rm -f "$state/$unit.active" ;;
    esac
    [[ $verb = *able* ]] || continue
  fi
  case $verb in
    enable) touch "$state/$unit.enabled" ;;
    disable) rm -f "$state/$unit.enabled" && { [ "$1" != --now ] || stop; } ;;
    reset-failed) is_active || rm -f "$state/$unit.pid" ;;
    is-enabled) [ -e "$state/$unit.enabled" ] ;;
    is-active) is_active ;;
    is-failed) [ -e "$state/$unit.pid" ] && ! is_active ;;
    start) is_active || start ;;
    reload) is_active && kill -HUP "$(<"$state/$unit.pid")" ;;
    stop) stop ;;
    restart) stop && start ;;
    *) echo "no verb $verb" >&2 && false ;;
  esac || exit
done
