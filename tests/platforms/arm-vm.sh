#!/usr/bin/env bash
# arm-vm.sh ARM NATIVE: two raft peers share a VIP of each family and a load balancer. One is the binary ARM in an emulated machine with
# Debian's kernel for arm64, which runs armv7 programs, too; the other is the binary NATIVE. The VIPs are handed over both ways, and taken
# over after a crash. Needs root, qemu-system-arm, and the packages of `tests/bed/bed.sh need`.
#
#   guest eth0 --- tap0 | br0, the client, in the namespace LAN | peer --- eth0 in the namespace HOST
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/bed/common.sh
. tools/packages.sh
. tests/setup/unpack.sh
for set in tools vm; do unpack_set "$set"; done

(($# == 2)) || die "arguments are ARM NATIVE"
ARM=$1 NATIVE=$2
LAN=kva$$-lan HOST=kva$$-host
VIPS=(198.18.0.100 fd98:18::100)
declare -A MAC=([guest]=02:00:00:00:00:11 [host]=02:00:00:00:00:12)
SYSTEM=$TOOLS/debian-arm64

unpack_system() {
  local new=$SYSTEM.new kernel
  rm -rf "$new"
  open_foreign_apt "$new/apt" arm64
  kernel=$(foreign_apt apt-cache depends linux-image-cloud-arm64:arm64 | sed -n 's/^ *Depends: \([^:]*\).*/\1/p')
  unpack_foreign "$new" "$kernel:arm64" busybox-static:arm64
  rm -rf "$new/apt"
  depmod --basedir "$new" "$(ls "$new/lib/modules")"
  mv "$new" "$SYSTEM"
}

# config ID ADDRESS OTHER_ID OTHER_ADDRESS: hellos are slower than usual, because the guest is.
config() {
  cat <<CONFIG
localPeer: {id: $1, address: $2}
remotePeers: [{id: $3, address: $4}]
vip: ${VIPS[0]},${VIPS[1]}
interface: eth0
helloInterval: 300ms
helloKeyFile: $WORK/key
loadBalancers: [{port: 80, backends: [{address: 198.18.0.250, port: 8080}]}]
CONFIG
}

make_initrd() {
  local root=$WORK/root version module
  version=$(ls "$SYSTEM/lib/modules")
  mkdir -p "$root"/{dev,proc,run,sys} "$root$WORK"
  install -D "$SYSTEM/bin/busybox" "$root/bin/busybox"
  install "$ARM" "$root/bin/kube-vip"
  cp "$WORK/key" "$root$WORK/"
  config guest 198.18.0.11 host 198.18.0.12 >"$root/config.yaml"
  modprobe --dirname "$SYSTEM" --set-version "$version" --show-depends --all virtio_pci virtio_net crc32c_generic nf_tables |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' >"$WORK/modules"
  {
    printf '%s\n' '#!/bin/busybox sh' '/bin/busybox --install -s /bin' 'export PATH=/bin'
    printf 'mount -t %s none /%s\n' proc proc sysfs sys devtmpfs dev tmpfs run
    while read -r module; do cp "$module" "$root/" && echo "insmod /${module##*/}"; done <"$WORK/modules"
    printf 'ip %s\n' 'link set lo up' 'link set eth0 up' 'address add 198.18.0.11/24 dev eth0' 'address add fd98:18::11/64 dev eth0' \
      'route add default via 198.18.0.250'
    # shellcheck disable=SC2016 # for the guest's shell
    printf '%s\n' 'stty -echo' 'echo guest is up' 'while true; do read -r line && eval "$line"; done'
  } >"$root/init"
  chmod +x "$root/init"
  (cd "$root" && find . | cpio --quiet -o -H newc) >"$WORK/initrd"
}

make_segment() {
  ip netns add "$LAN"
  ip netns add "$HOST"
  ip -n "$LAN" -batch - <<LINKS
link add br0 address 02:00:00:00:02:50 type bridge
tuntap add tap0 mode tap
link add peer type veth peer name eth0 address ${MAC[host]} netns $HOST
link set tap0 master br0 up
link set peer master br0 up
link set br0 up
address add 198.18.0.250/24 dev br0
address add fd98:18::250/64 dev br0 nodad
LINKS
  ip -n "$HOST" -batch - <<LINKS
link set lo up
link set eth0 up
address add 198.18.0.12/24 dev eth0
address add fd98:18::12/64 dev eth0 nodad
route add default via 198.18.0.250
LINKS
}

on() { nsenter --net="/run/netns/$1" -- "${@:2}"; }
in_guest() { echo "$1" >&3; }
guest_said() { grep -q "$1" "$WORK/guest.log"; }
start_guest() { in_guest 'kube-vip start -c /config.yaml &'; }
start_host() { on "$HOST" "$NATIVE" start -c "$WORK/host.yaml" >>"$WORK/host.log" 2>&1 & }

# answers_alone NAME: only this peer answers ARP, it has the IPv6 address, too, and its load balancer serves both.
answers_alone() {
  local vip macs
  macs=$(on "$LAN" arping -b -c 2 -w 3 -I br0 "${VIPS[0]}" | sed -n 's/.*\[\(.*\)\].*/\1/p' | sort -u)
  [[ $macs == "${MAC[$1]}" ]] || return 1
  for vip in "${VIPS[0]}" "[${VIPS[1]}]"; do
    [[ $(on "$LAN" curl --silent --noproxy '*' --max-time 2 "http://$vip/page") == backend ]] || return 1
  done
  [[ $(ip -n "$LAN" neighbour show "${VIPS[1]}") == *"${MAC[$1]}"* ]]
}

# owns NAME WHEN
owns() {
  until_true 30 "the VIPs at the $1 $2" answers_alone "$1"
  say "the $1 has the VIPs $2"
}

# Both have the owner on record, so each has understood the raft messages of the other.
has_on_record() { on "$LAN" curl --silent --noproxy '*' --max-time 2 "http://$1:2112/status" | grep -Eq "\"recordedOwner\": ?\"$2\""; }
agree_on() {
  until_true 60 "$1 on the guest's record" has_on_record 198.18.0.11 "$1"
  until_true 60 "$1 on the host's record" has_on_record 198.18.0.12 "$1"
}

clean_up() {
  local status=$? namespace
  set +e
  ((status == 0)) || tail -n 30 "$WORK"/*.log >&2
  for namespace in "$LAN" "$HOST"; do
    ip netns pids "$namespace" | xargs -r kill -KILL
    ip netns delete "$namespace"
  done 2>/dev/null
  rm -rf "$WORK"
}

[[ -d $SYSTEM ]] || unpack_system
WORK=$(mktemp -d)
trap clean_up EXIT
echo 'a secret that both peers of this test share' >"$WORK/key"
echo backend >"$WORK/page"
config host 198.18.0.12 guest 198.18.0.11 >"$WORK/host.yaml"
make_initrd
make_segment
on "$LAN" busybox httpd -p 8080 -h "$WORK"
mkfifo "$WORK/console"
exec 3<>"$WORK/console"
on "$LAN" timeout 600 qemu-system-aarch64 -machine virt -cpu cortex-a72 -m 1024 -nodefaults -no-reboot -display none -serial stdio \
  -netdev tap,id=lan,ifname=tap0,script=no,downscript=no -device "virtio-net-pci,netdev=lan,mac=${MAC[guest]},romfile=" \
  -kernel "$SYSTEM"/boot/vmlinuz-* -initrd "$WORK/initrd" -append 'console=ttyAMA0 quiet panic=-1' <&3 >"$WORK/guest.log" 2>&1 &
until_true 180 "the guest" guest_said 'guest is up'

start_guest
owns guest "at its start"
start_host
agree_on guest
in_guest 'killall kube-vip; wait; echo "guest has ended"'
owns host "after the guest's process was stopped"
until_true 30 "the end of the guest's process" guest_said 'guest has ended'
start_guest
agree_on host
ip netns pids "$HOST" | xargs kill -TERM
owns guest "after the host's process was stopped"
start_host
agree_on guest
# The addresses stay on its interface, and only the fence in its kernel keeps it from answering.
in_guest 'killall -KILL kube-vip'
owns host "after the guest's process was killed"
