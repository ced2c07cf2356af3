# shellcheck shell=bash disable=SC2034 # the settings are read by the other scripts
# What the scripts that build, package and test have in common (sourced, never run).

# First of all, because the bash of a Mac cannot even read some of these scripts.
if [[ $(uname) != Linux ]]; then
  echo 'This command needs Linux; on this machine, use "make install" with Docker, for example on kind (README.md, "Try it on kind").' >&2
  exit 1
fi

export LC_ALL=C
umask 022

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
PROGRAMS=(kube-vip kube-vip-cloud-provider)
PLUGIN=kubectl-vip # has no image
VERSION=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$REPOSITORY/Cargo.toml")
# As manifests/print.sh spells it.
IMAGE_REGISTRY=$(tr '[:upper:]' '[:lower:]' <<<"${REGISTRY:-localhost}" | sed 's#/$##')
USER_CACHE=${XDG_CACHE_HOME:-${HOME:-/root}/.cache}
# Programs of others are kept outside the checkout, so that a fresh clone finds them.
TOOLS=${KUBE_VIP_TOOLS:-$USER_CACHE/kube-vip-tools}

# say TEXT: a line of progress with the seconds since the start; on stderr, so that stdout stays the command's.
say() { printf '%4ds  %s\n' "$SECONDS" "$*" >&2; }

die() {
  printf '%s: %s\n' "${0##*/}" "$*" >&2
  exit 1
}

# choose_platform PLATFORM: sets PLATFORM, and for it TARGET of Rust, the triplet GNU and the ARCHITECTURE of Debian. `native` is that of
# the compiler, not of the kernel: a Raspberry Pi may run 32-bit programs on a 64-bit kernel.
choose_platform() {
  PLATFORM=$1
  if [[ $PLATFORM == native ]]; then
    PLATFORM=$(rustc --print host-tuple 2>/dev/null) || die "Rust is missing. $WITH_DOCKER"
    [[ $PLATFORM == *-linux-* ]] || die "the programs are built on Linux, not on $PLATFORM. $WITH_DOCKER"
  fi
  case $PLATFORM in
    linux/amd64 | x86_64-*) PLATFORM=linux/amd64 TARGET=x86_64-unknown-linux-gnu GNU=x86_64-linux-gnu ARCHITECTURE=amd64 ;;
    linux/arm64 | linux/arm64/v8 | aarch64-*)
      PLATFORM=linux/arm64 TARGET=aarch64-unknown-linux-gnu GNU=aarch64-linux-gnu ARCHITECTURE=arm64
      ;;
    # Raspberry Pi OS has a compiler for ARMv6.
    linux/arm/v7 | armv7-* | arm-*) PLATFORM=linux/arm/v7 TARGET=armv7-unknown-linux-gnueabihf GNU=arm-linux-gnueabihf ARCHITECTURE=armhf ;;
    *) die "PLATFORM is linux/amd64, linux/arm64 or linux/arm/v7, not \"$PLATFORM\"" ;;
  esac
}
WITH_DOCKER='Docker needs nothing else: docker build -f Dockerfile.announcer . (docs/guides/images.md)'
# sudo replaces PATH and HOME, by which cargo and its toolchain are found. The Makefile sets MAKE_GOALS.
WITH_SUDO="sudo env PATH=\"\$PATH\" RUSTUP_HOME=\"\$HOME/.rustup\" make ${MAKE_GOALS:-test}"

# certificate_bundle: prints the file with the certificates of public authorities; fails if there is none.
certificate_bundle() {
  local file
  if [[ -n ${CA_BUNDLE:-} ]]; then
    [[ -r $CA_BUNDLE ]] && echo "$CA_BUNDLE"
    return
  fi
  # Of Debian, Ubuntu and Arch; of Fedora and RHEL; of SUSE.
  for file in /etc/ssl/certs/ca-certificates.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem /etc/ssl/ca-bundle.pem; do
    if [[ -r $file ]]; then
      echo "$file"
      return
    fi
  done
  return 1
}

# elf_number FILE OFFSET BYTES: a little-endian number in a binary's header.
elf_number() { od -An -t"u$3" -j"$2" -N"$3" "$1" | tr -d ' '; }

# is_static FILE: whether an ELF binary asks for no dynamic loader (PT_INTERP, 3, among its program headers).
# ldd will not do: it calls every binary of another architecture static.
is_static() {
  local table size count i
  case $(head -c 5 "$1" 2>/dev/null | od -An -tx1) in
    ' 7f 45 4c 46 01') table=$(elf_number "$1" 28 4) size=$(elf_number "$1" 42 2) count=$(elf_number "$1" 44 2) ;; # 32 bits
    ' 7f 45 4c 46 02') table=$(elf_number "$1" 32 8) size=$(elf_number "$1" 54 2) count=$(elf_number "$1" 56 2) ;;
    *) return 1 ;;
  esac
  for ((i = 0; i < count; i++)); do
    [[ $(elf_number "$1" $((table + i * size)) 4) != 3 ]] || return 1
  done
}

# platform_of BINARY: by the machine in its ELF header, so that an image never names another one than it holds.
platform_of() {
  case $(elf_number "$1" 18 2) in
    62) echo linux/amd64 ;;
    183) echo linux/arm64 ;;
    40) echo linux/arm/v7 ;;
    *) die "$1 is for a machine that has no image" ;;
  esac
}
