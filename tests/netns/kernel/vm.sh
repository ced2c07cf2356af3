#!/usr/bin/env bash
# vm.sh PROGRAM [ARGUMENT...]: runs a test program as root in a virtual machine with the oldest kernel that Debian offers. It has
# modules that the kernel of this machine may lack, such as 8021q and ip_vs, and faults that newer kernels do not have. Needs the Debian
# packages busybox-static, cpio, iproute2, ipvsadm, kmod, nftables, qemu-system-x86 and tcpdump. That of the kernel is unpacked into a cache,
# and not installed. IN_VM is set for PROGRAM, and the kube-vip under test is there, too.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
PROGRAM=$1
shift

WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
ROOT=$WORK/root
mkdir -p "$ROOT"/{bin,dev,proc,run,sys,tmp,etc,lib/modules}

oldest_kernel() { apt-cache search '^linux-image-[0-9.-]*-cloud-amd64$' | cut -d ' ' -f 1 | sort -V | head -n 1; }

KERNEL=${KUBE_VIP_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/kube-vip-tools}/kernel
if [[ ! -d $KERNEL ]]; then
  PACKAGE=$(oldest_kernel)
  if [[ -z $PACKAGE ]]; then
    apt-get update --quiet >&2
    PACKAGE=$(oldest_kernel)
  fi
  mkdir -p "${KERNEL%/*}"
  (cd "$WORK" && chmod 755 . && apt-get download --quiet "$PACKAGE" >&2 && dpkg -x "$PACKAGE"_*.deb kernel)
  mv "$WORK/kernel" "$KERNEL"
fi
VERSION=$(ls "$KERNEL/lib/modules")
MODULES=lib/modules/$VERSION
for part in net lib crypto drivers/net/{dummy,macvlan,veth}.ko; do
  mkdir -p "$ROOT/$MODULES/kernel/$(dirname "$part")"
  cp -r "$KERNEL/$MODULES/kernel/$part" "$ROOT/$MODULES/kernel/$part"
done
cp "$KERNEL/$MODULES"/modules.{builtin,builtin.modinfo,order} "$ROOT/$MODULES/"
depmod --basedir "$ROOT" "$VERSION"

# with_libraries FILE NAME: into /bin, and what it is linked with to where that is here.
with_libraries() {
  cp "$1" "$ROOT/bin/$2"
  { ldd "$1" || true; } | { grep -o '/[^ ]*' || true; } | while read -r library; do install -D "$library" "$ROOT$library"; done
}
strip -o "$WORK/program" "$PROGRAM"
with_libraries "$WORK/program" program
for tool in ip ipvsadm nft tcpdump; do with_libraries "$(command -v "$tool")" "$tool"; done
with_libraries "${KUBE_VIP_BIN_DIR:-$(dirname "$0")/../../../target/test/bin}/kube-vip" kube-vip
cp /bin/busybox "$ROOT/bin/busybox"
printf 'root:x:0:0:root:/:/bin/sh\n' >"$ROOT/etc/passwd"

cat >"$ROOT/init" <<INIT
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin HOME=/ IN_VM=yes KUBE_VIP_BIN_DIR=/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
for module in veth macvlan dummy 8021q nf_tables ip_vs ip_vs_rr; do modprobe \$module; done
ip link set lo up
/bin/program $*
echo "exit status \$?"
poweroff -f
INIT
chmod +x "$ROOT/init"
(cd "$ROOT" && find . | cpio --quiet -o -H newc) | gzip -1 >"$WORK/initrd"

# Emulated, also where there is /dev/kvm: inside of some virtual machines KVM starts and the guest never boots.
timeout 300 qemu-system-x86_64 -nodefaults -no-reboot -display none -serial stdio -m 1536 -smp 2 -accel tcg \
  -kernel "$KERNEL/boot/vmlinuz-$VERSION" -initrd "$WORK/initrd" -append 'console=ttyS0 quiet panic=-1' </dev/null |
  tee "$WORK/output"
grep -q '^exit status 0' "$WORK/output"
