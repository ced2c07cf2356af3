# shellcheck shell=bash
# What has to be on the machine before the test cluster can be built and started, and before tests can run (sourced by bed.sh).

# A program (or a file, where the path starts with a slash) and the Debian package that has it.
declare -A PACKAGE=(
  [ip]=iproute2 [nft]=nftables [iptables]=iptables [conntrack]=conntrack [runc]=runc [pgrep]=procps
  [nsenter]=util-linux [setpriv]=util-linux [flock]=util-linux [/usr/lib/cni/ptp]=containernetworking-plugins [buildah]=buildah
  [tcpdump]=tcpdump [arping]=iputils-arping [curl]=curl [/etc/ssl/certs/ca-certificates.crt]=ca-certificates
  [cc]=build-essential
)
# What tests and benchmarks use, and no demo.
declare -A TEST_PACKAGE=(
  [keepalived]=keepalived [haproxy]=haproxy ["systemd-analyze"]=systemd ["docker-registry"]=docker-registry [openssl]=openssl [skopeo]=skopeo
  [shellcheck]=shellcheck [valgrind]=valgrind [/usr/lib/frr/bgpd]=frr [bird]=bird2 [gobgpd]=gobgpd
  [qemu-system-x86_64]=qemu-system-x86 [cpio]=cpio [depmod]=kmod [ipvsadm]=ipvsadm [ipset]=ipset [ufw]=ufw
  [dnsmasq]=dnsmasq-base [dhcpd]=isc-dhcp-server [named]=bind9 [dig]=bind9-dnsutils
  ["kea-dhcp4"]=kea-dhcp4-server ["kea-dhcp6"]=kea-dhcp6-server ["kea-dhcp-ddns"]=kea-dhcp-ddns-server
  [miniupnpd]=miniupnpd-nftables # the program alone: its service is in the package miniupnpd
  [mariadbd]=mariadb-server-core [mariadb]=mariadb-client-core # likewise
  ["redis-server"]=redis-server
)
# Routers and servers run on hosts of the tests alone. What their packages would start on this machine, now and after a boot:
declare -A SERVICE=(
  [ufw]=ufw [haproxy]=haproxy ["docker-registry"]=docker-registry [frr]=frr [bird2]=bird [gobgpd]=gobgpd [bind9]=named ["isc-dhcp-server"]=isc-dhcp-server
  ["kea-dhcp4-server"]=kea-dhcp4-server ["kea-dhcp6-server"]=kea-dhcp6-server ["kea-dhcp-ddns-server"]=kea-dhcp-ddns-server
  ["redis-server"]=redis-server
)

missing_packages() {
  local thing
  for thing in "${!PACKAGE[@]}"; do
    if [[ $thing == /* ]]; then
      [[ -e $thing ]] || echo "${PACKAGE[$thing]}"
    else
      type -P "$thing" >/dev/null || echo "${PACKAGE[$thing]}"
    fi
  done
  # the shell of the test cluster's test image; a dynamic busybox would find no libraries in it
  is_static "$(type -P busybox)" || echo busybox-static
}

# The compilers are the developer's choice (a package, rustup, a tarball): they are named, never installed.
missing_compilers() {
  local program
  for program in cargo make; do
    type -P "$program" >/dev/null || echo "$program"
  done
}

need() {
  local thing packages compilers all
  if [[ -z ${BED_DEMO:-} ]]; then
    for thing in "${!TEST_PACKAGE[@]}"; do PACKAGE[$thing]=${TEST_PACKAGE[$thing]}; done
  fi
  [[ $NETWORK != cilium ]] || PACKAGE[clang-19]=clang-19 # its agent compiles programs for the kernel
  PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin # a user's PATH on Debian lacks them
  mapfile -t packages < <(missing_packages | sort -u)
  if ((${#packages[@]} > 0 && EUID == 0)) && type -P apt-get >/dev/null; then
    install_packages "${packages[@]}"
    mapfile -t packages < <(missing_packages | sort -u)
  fi
  mapfile -t compilers < <(missing_compilers)
  all=("${compilers[@]}" "${packages[@]/#/Debian package }")
  ((${#all[@]} == 0)) || die "missing on this machine: $(printf '%s, ' "${all[@]}" | sed 's/, $//')"
}

install_packages() {
  local log
  log=$(mktemp)
  say "installing with apt-get: $*"
  {
    keep_from_starting "$@" &&
      apt-get update -qq &&
      DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
  } >"$log" 2>&1 </dev/null || tail -n 20 "$log" >&2 # what is still missing then is named by the caller
  rm -f "$log"
}

# As `systemctl mask` does it, which is not everywhere.
keep_from_starting() {
  local package
  mkdir -p /etc/systemd/system
  for package in "$@"; do
    if [[ -n ${SERVICE[$package]:-} ]]; then ln -sf /dev/null "/etc/systemd/system/${SERVICE[$package]}.service"; fi
  done
}
