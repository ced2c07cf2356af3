#!/usr/bin/env bash
# systemd.sh: Debian 12 with systemd as process 1, in systemd-nspawn. Needs root.
#
#   fetch                    installs that system into the cache, once
#   copy FOLDER              makes FOLDER the root of a new machine
#   boot FOLDER NAMESPACE    runs it in the network namespace at that path, until it reboots or gets SIGTERM; ten minutes at most
#   exec FOLDER COMMAND...   runs a command in it
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. packaging/common.sh
. tools/packages.sh

ROOT=$TOOLS/debian-12-with-systemd

fetch() {
  [[ ! -d $ROOT ]] || return 0
  type -P debootstrap >/dev/null || install_debs debootstrap
  rm -rf --one-file-system "$ROOT.new"
  unshare --mount debootstrap --variant=minbase --include=systemd-sysv,systemd-container,dbus bookworm "$ROOT.new" "$(debian_mirror)" >/dev/null
  rm "$ROOT.new"/var/cache/apt/archives/*.deb
  mv "$ROOT.new" "$ROOT"
}

stop() {
  jobs -pr | xargs -r kill
  wait
  find "$CGROUP" -depth -type d -delete
}

# boot FOLDER NAMESPACE: the machine gets a cgroup below that of this process, and needs no systemd on the host.
boot() {
  local libraries=("$ROOT"/usr/lib/*-linux-gnu)
  mount -t tmpfs tmpfs /sys/fs/cgroup # the same file system cannot be mounted directly over itself
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  CGROUP=$(mktemp -d /sys/fs/cgroup/kube-vip-test.XXXXXX)
  trap stop EXIT
  trap 'exit 0' TERM INT
  (
    echo "$BASHPID" >"$CGROUP/cgroup.procs"
    exec timeout --foreground 600 "${libraries[0]}"/ld-linux-* --library-path "${libraries[0]}:${libraries[0]}/systemd" "$ROOT/usr/bin/systemd-nspawn" \
      --directory "$1" --machine "n1-$$" --network-namespace-path "$2" --capability CAP_NET_ADMIN --register=no --keep-unit \
      --link-journal=no --console=read-only --kill-signal KILL --boot
  ) &
  echo "$!" >"$1.pid"
  wait $!
}

case ${1:-} in
  fetch) fetch ;;
  copy) cp -a "$ROOT" "$2" ;;
  boot)
    [[ -n ${HAS_OWN_CGROUPS:-} ]] || HAS_OWN_CGROUPS=yes exec unshare --mount --cgroup tests/platforms/systemd.sh "$@"
    boot "$2" "$3"
    ;;
  exec)
    NSPAWN=$(pgrep --parent "$(<"$2.pid")")
    INIT=$(pgrep --parent "$NSPAWN" --exact systemd)
    exec nsenter --target "$INIT" --all --root --wd -- /usr/bin/env -i PATH=/usr/sbin:/usr/bin "${@:3}"
    ;;
  *) die "the argument is fetch, copy, boot or exec" ;;
esac
