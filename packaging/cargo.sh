#!/usr/bin/env bash
# cargo.sh PLATFORM COMMAND [ARGUMENT...]: runs a command of cargo for static binaries of PLATFORM. Where the Rust target or the linker is
# missing, the message names the command that installs it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# >= 2)) || die "arguments are PLATFORM COMMAND [ARGUMENT...]"
choose_platform native # refuses a machine without Linux or Rust
choose_platform "$1"
HOST=$(rustc --print host-tuple)
INSTALL="install it with: make toolchain PLATFORM=$PLATFORM"

if [[ ! -d $(rustc --print target-libdir --target "$TARGET") ]]; then
  [[ -d $TOOLS/debian-rust/usr/lib/rustlib/$TARGET ]] || die "Rust has no $TARGET, which $PLATFORM needs; $INSTALL"
  export RUSTC=$TOOLS/debian-rust/rustc
fi
if [[ $HOST != "$TARGET" ]]; then
  LINKER=CARGO_TARGET_${TARGET//-/_}_LINKER
  LINKER=${LINKER^^}
  [[ -n ${!LINKER:-} ]] || export "$LINKER=$GNU-gcc"
  type -P "${!LINKER}" >/dev/null || die "no linker ${!LINKER} for $PLATFORM; $INSTALL (or name another one in $LINKER)"
fi
[[ $PLATFORM != linux/arm/v7 ]] || export COMPILER_PATH=$PWD/packaging/lld
FLAGS=(-C target-feature=+crt-static)

# works_with FLAG...: whether a program that is linked so runs.
works_with() {
  local folder status=0
  mkdir -p target
  folder=$(mktemp -d target/link.XXXXXX) # /tmp may not allow to run programs
  { "${RUSTC:-rustc}" "$@" -o "$folder/program" - <<<'fn main() {}' && (ulimit -c 0 && "$folder/program"); } &>/dev/null || status=$?
  rm -r "$folder"
  return "$status"
}

# For optimised programs the linker folds equal functions, which GNU ld cannot, and packs the relocations, with which a glibc before 2.36
# crashes at the start. So each is tried first, and programs for another processor get neither.
if [[ $HOST == "$TARGET" && " $* " == *' --profile '* ]]; then
  for option in --icf=all -z,pack-relative-relocs; do
    if works_with "${FLAGS[@]}" -C "link-arg=-Wl,$option"; then FLAGS+=(-C "link-arg=-Wl,$option"); fi
  done
fi
RUSTFLAGS=${FLAGS[*]} exec cargo "$2" --target "$TARGET" "${@:3}"
