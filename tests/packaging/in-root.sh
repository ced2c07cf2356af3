#!/usr/bin/env bash
# in-root.sh DEBIAN FILES COMMAND...: becomes COMMAND, without environment variables, in a root that has the folder FILES laid over the
# folder DEBIAN. What it writes is lost at its end, but for /srv, which is FILES/srv. It cannot change settings of the kernel.
set -euo pipefail
[[ -n ${HAS_OWN_MOUNTS:-} ]] || HAS_OWN_MOUNTS=yes exec unshare --mount "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
DEBIAN=$1 FILES=$2

mkdir -p "$FILES"/{mnt,srv,proc,sys,dev}
mount -t tmpfs tmpfs "$FILES/mnt"
cd "$FILES/mnt"
mkdir -m 755 upper work root
mount -t overlay overlay -o "lowerdir=$FILES:$DEBIAN,upperdir=upper,workdir=work" root
cd root
mount --bind "$FILES/srv" srv
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs sysfs sys
mount -o remount,bind,ro sys
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,random,urandom} dev/
# Not chroot alone: systemd changes the mounts of a service from the root of the namespace.
mount --no-mtab --move . /
exec env --ignore-environment ${container:+"container=$container"} "$(type -P chroot)" . "${@:3}"
