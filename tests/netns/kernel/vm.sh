#!/usr/bin/env bash
# vm.sh PROGRAM [ARGUMENT...]: runs a test program as root in a virtual machine with the oldest kernel that Debian offers. It has
# modules that the kernel of this machine may lack, such as 8021q and ip_vs, and faults that newer kernels do not have. Kernel, qemu and
# tools are those of `tests/setup.sh fetch variants`. IN_VM is set for PROGRAM, and the kube-vip under test is there, too.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../../packaging/common.sh"
. "$REPOSITORY/tools/packages.sh"
. "$REPOSITORY/tests/setup/unpack.sh"
. "$REPOSITORY/tests/setup/kernel.sh"
PROGRAM=$1
shift

OBSTACLE=$(kernel_obstacle)
[[ -z $OBSTACLE ]] || die "lacking: $OBSTACLE"
for set in tools servers vm; do unpack_set "$set"; done
unpack_kernel

WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
ROOT=$WORK/root
mkdir -p "$ROOT"/{bin,dev,proc,run,sys,tmp,etc}

# add_libraries FILE [LIBRARY_PATH]: what it is linked with, to where that is here.
add_libraries() {
  local library
  ! is_static "$1" || return 0
  LD_LIBRARY_PATH=${2:-} ldd "$1" | sed -n 's/^[^/]*\(.*\) (0x.*/\1/p' | grep / | while read -r library; do
    install -D "$library" "$ROOT$library"
  done
}

# add_tool NAME [SET]: of an unpacked one, both the wrapper and the program.
add_tool() {
  local file
  file=$(type -P "$1") || die "$1 is missing; run tests/setup.sh fetch variants"
  cp "$file" "$ROOT/bin/$1"
  if [[ $file == "$WRAPPERS/$1" && -n ${2:-} ]]; then
    file=$(file_of "$UNPACKED/$2" "$1")
    install -D "$file" "$ROOT$file"
    add_libraries "$file" "$(library_path "$UNPACKED/$2")"
  else
    add_libraries "$file"
  fi
}

strip -o "$ROOT/bin/program" "$PROGRAM"
cp "${KUBE_VIP_BIN_DIR:-$REPOSITORY/target/test/bin}/kube-vip" "$ROOT/bin/"
for program in program kube-vip; do add_libraries "$ROOT/bin/$program"; done
for tool in busybox ip nft; do add_tool "$tool"; done
add_tool ipvsadm servers
add_tool tcpdump tools
cp -r "$VM_KERNEL/modules" "$ROOT/"
printf 'root:x:0:0:root:/:/bin/sh\n' >"$ROOT/etc/passwd"

cat >"$ROOT/init" <<INIT
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin HOME=/ IN_VM=yes KUBE_VIP_BIN_DIR=/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
for module in /modules/*; do insmod \$module; done
ip link set lo up
/bin/program ${*@Q}
echo "exit status \$?"
poweroff -f
INIT
chmod +x "$ROOT/init"
# Not compressed: an emulated processor would take seconds to undo that.
(cd "$ROOT" && find . | cpio --quiet -o -H newc) >"$WORK/initrd"

# Emulated, also where there is /dev/kvm: inside of some virtual machines KVM starts and the guest never boots.
# Its clock counts a nanosecond for each instruction. By the real clock, a slow host cannot answer the keepalives of 20,000 connections in time.
timeout --foreground 300 qemu-system-x86_64 -nodefaults -no-reboot -display none -serial stdio -m 1536 -accel tcg -icount shift=0 \
  -kernel "$VM_KERNEL/vmlinuz" -initrd "$WORK/initrd" \
  -append 'console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 no_timer_check' </dev/null |
  tee "$WORK/output"
grep -q '^exit status 0' "$WORK/output"
