#!/usr/bin/env bash
# arm.sh: builds the programs for arm64 and armv7 as they are released. Under qemu-user the unit tests of the wire formats run for both,
# and the tests of the command line with both; then each announcer shares a VIP with a native one, from a virtual machine (arm-vm.sh).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. packaging/common.sh
. tools/packages.sh

tests/bed/bed.sh need
type -P qemu-aarch64-static qemu-arm-static qemu-system-aarch64 >/dev/null || install_debs qemu-user-static qemu-system-arm
make --no-print-directory static PROFILE=dist # `make release` has the same
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT

for platform in linux/arm64 linux/arm/v7; do
  choose_platform "$platform"
  binaries=$PWD/target/${platform//\//-} emulator=qemu-${GNU%%-*}-static runner=CARGO_TARGET_${TARGET//-/_}_RUNNER
  make --no-print-directory toolchain static PLATFORM="$platform" PROFILE=dist

  say "$platform: wire formats"
  env "${runner^^}=$emulator" packaging/cargo.sh "$platform" test --locked --quiet --lib --package 'announcer-*' --package types -- --skip planner:: --skip election::tests --skip leases::tests

  say "$platform: command lines"
  for program in "${PROGRAMS[@]}"; do
    printf '#!/bin/sh\nexec %s "%s" "$@"\n' "$emulator" "$binaries/$program" >"$WORK/$program"
    chmod +x "$WORK/$program"
  done
  KUBE_VIP_BIN_DIR=$WORK packaging/cargo.sh native test --workspace --locked --quiet --test unit cli::

  say "$platform: a VIP in a virtual machine"
  tests/platforms/arm-vm.sh "$binaries/kube-vip" target/release/kube-vip
done
