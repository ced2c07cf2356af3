#!/usr/bin/env bash
# static.sh PLATFORM PROFILE FOLDER PROGRAM...: builds static binaries and copies them to FOLDER. PLATFORM is linux/amd64, linux/arm64,
# linux/arm/v7, or `native` for that of this machine; PROFILE is `release`, or `quick` for what is not shipped. Where the Rust target or
# the linker is missing, the message names the command that installs it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

die() {
  printf 'static.sh: %s\n' "$*" >&2
  exit 1
}

(($# >= 4)) || die "arguments are PLATFORM PROFILE FOLDER PROGRAM..."
PLATFORM=$1 PROFILE=$2 FOLDER=$3
shift 3

if [[ $PLATFORM == native ]]; then
  case $(uname -m) in
    x86_64) PLATFORM=linux/amd64 ;;
    aarch64) PLATFORM=linux/arm64 ;;
    armv7l) PLATFORM=linux/arm/v7 ;;
    *) die "there are no static binaries for $(uname -m); \`cargo build --release\` may work" ;;
  esac
fi
# Debian names its cross compilers after the GNU triplet.
case $PLATFORM in
  linux/amd64) TARGET=x86_64-unknown-linux-gnu GNU=x86_64-linux-gnu PACKAGE=gcc-x86-64-linux-gnu ;;
  linux/arm64) TARGET=aarch64-unknown-linux-gnu GNU=aarch64-linux-gnu PACKAGE=gcc-aarch64-linux-gnu ;;
  linux/arm/v7) TARGET=armv7-unknown-linux-gnueabihf GNU=arm-linux-gnueabihf PACKAGE=gcc-arm-linux-gnueabihf ;;
  *) die "PLATFORM is linux/amd64, linux/arm64 or linux/arm/v7, not \"$PLATFORM\"" ;;
esac

[[ -d $(rustc --print target-libdir --target "$TARGET") ]] ||
  die "Rust has no $TARGET, which $PLATFORM needs; install it with: rustup target add $TARGET"
if [[ $(rustc --print host-tuple) != "$TARGET" ]]; then
  LINKER=CARGO_TARGET_${TARGET//-/_}_LINKER
  LINKER=${LINKER^^}
  [[ -n ${!LINKER:-} ]] || export "$LINKER=$GNU-gcc"
  type -P "${!LINKER}" >/dev/null ||
    die "no linker ${!LINKER} for $PLATFORM; install it with: apt-get install $PACKAGE (or name another one in $LINKER)"
fi

BINARIES=()
for program in "$@"; do BINARIES+=(--bin "$program"); done
case $PROFILE in
  release) PACKAGES=(-p announcer -p cloud-provider) ;;
  # The same features for all programs: dependencies are compiled once, whichever programs are built first.
  *) PACKAGES=(--workspace --features tests/tools) ;;
esac
FLAGS="-C target-feature=+crt-static"
# For this target Rust links with lld, which can pack relocations and fold equal functions: a megabyte of the image.
[[ $PLATFORM != linux/amd64 ]] || FLAGS+=" -C link-arg=-Wl,-z,pack-relative-relocs,--icf=all,-O2"
# Panic messages contain source paths. Removing the registry directory from them makes the binary smaller.
if [[ $PROFILE == release ]]; then
  cargo fetch --locked --target "$TARGET"
  for sources in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/; do FLAGS+=" --remap-path-prefix=$sources="; done
fi
RUSTFLAGS=$FLAGS cargo build --locked --target "$TARGET" --profile "$PROFILE" "${PACKAGES[@]}" "${BINARIES[@]}"
mkdir -p "$FOLDER"
for program in "$@"; do install -m 755 "${CARGO_TARGET_DIR:-target}/$TARGET/$PROFILE/$program" "$FOLDER/"; done
