#!/usr/bin/env bash
# debian-root.sh 11|13 [--cached]: prints a folder with the C library, getent and NSS modules of that release of Debian. That of 13 also has
# systemd and the usual programs of health checks. The packages are unpacked into the cache, once; --cached only asks whether they are.
#
# They come from the mirror of this machine's apt. Another distribution needs DEBIAN_MIRROR, and the package debian-archive-keyring.
# DEBIAN_11_MIRROR names Debian's archive where that mirror no longer has the old release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. packaging/common.sh
. tools/packages.sh

# Without their dependencies, which are the servers that they ask.
MODULES=(libnss-myhostname libnss-resolve libnss-mdns)
case ${1:-} in
  11) SUITE=bullseye PACKAGES=(libc-bin) DEBIAN_MIRROR=${DEBIAN_11_MIRROR:-${DEBIAN_MIRROR:-}} ;;
  13) SUITE=trixie PACKAGES=(libc-bin base-files systemd dash coreutils util-linux libpam-modules sysvinit-utils procps psmisc curl) ;;
  *) die "the argument is 11 or 13" ;;
esac
ROOT=$TOOLS/debian-root-$1-$(cksum <<<"${MODULES[*]} ${PACKAGES[*]}" | cut -d ' ' -f 1)

unpack() {
  local new=$ROOT.new mirror packages
  mirror=$(debian_mirror)
  rm -rf "$new"
  mkdir -p "$new/apt/none"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $SUITE main" >"$new/apt/sources.list"
  echo '#clear APT::Update;' >"$new/apt/apt.conf" # the machine's hooks would write to /var
  FOREIGN_SOURCES=(--config-file "$new/apt/apt.conf" -o "Dir::Etc::sourcelist=$new/apt/sources.list" -o "Dir::Etc::sourceparts=$new/apt/none"
    -o Dir::Log::Planner=/dev/null -o Dir::Cache::pkgcache=pkgcache.bin -o Acquire::Languages=none)
  open_foreign_apt "$new/apt" "$(dpkg --print-architecture)"
  packages=$(foreign_apt apt-get --simulate --no-install-recommends install "${PACKAGES[@]}" | awk '$1 == "Inst" { print $2 }')
  # shellcheck disable=SC2086 # one package a word
  unpack_foreign "$new" $packages "${MODULES[@]}"
  rm -rf "$new/apt" "$new"/usr/share/{doc,locale,man}
  mv "$new" "$ROOT"
}

if [[ ${2:-} == --cached ]]; then
  [[ -d $ROOT ]]
  exit
fi

mkdir -p "$TOOLS"
exec 9>"$ROOT.lock"
flock 9 # one unpacks, the others wait
[[ -d $ROOT ]] || unpack >&2
echo "$ROOT"
