#!/usr/bin/env bash
# boot.sh DEBIAN FILES: runs systemd as process 1 of a container in the root of in-root.sh, until SIGTERM or for five minutes. It knows
# only the units in /etc/systemd/system, and only a cgroup that is made for it below that of this process.
set -euo pipefail
[[ -n ${HAS_OWN_CGROUPS:-} ]] || HAS_OWN_CGROUPS=yes exec unshare --mount --cgroup "$0" "$@"
DEBIAN=$1 FILES=$2

mount -t tmpfs tmpfs /sys/fs/cgroup # the same file system cannot be mounted directly over itself
mount -t cgroup2 cgroup2 /sys/fs/cgroup
CGROUP=$(mktemp -d /sys/fs/cgroup/kube-vip-test.XXXXXX)
chmod 755 "$CGROUP"

stop() {
  local job
  for job in $(jobs -pr); do kill -s KILL -- "-$job"; done
  while grep -q 'populated 1' "$CGROUP/cgroup.events"; do sleep 0.05; done
  find "$CGROUP" -depth -type d -delete
}
trap stop EXIT
trap 'exit 0' TERM INT

set -m # a process group for the job
(
  echo "$BASHPID" >"$CGROUP/cgroup.procs"
  container=other exec timeout --signal KILL 300 setpriv --bounding-set=-sys_module,-sys_time,-sys_boot \
    unshare --pid --kill-child --cgroup --uts --ipc "$(dirname "$0")/in-root.sh" "$DEBIAN" "$FILES" \
    /usr/bin/env SYSTEMD_UNIT_PATH=/etc/systemd/system SYSTEMD_GENERATOR_PATH=/nowhere /usr/lib/systemd/systemd
) &
wait $!
