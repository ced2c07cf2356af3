#!/usr/bin/env bash
# static.sh PLATFORM PROFILE FOLDER PROGRAM...: builds static binaries and copies them to FOLDER. PLATFORM is linux/amd64, linux/arm64,
# linux/arm/v7, or `native` for that of this machine; PROFILE is one of Cargo.toml.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# >= 4)) || die "arguments are PLATFORM PROFILE FOLDER PROGRAM..."
choose_platform "$1"
PROFILE=$2 FOLDER=$3
shift 3

BINARIES=()
for program in "$@"; do BINARIES+=(--bin "$program"); done
case $PROFILE in
  release | dist) PACKAGES=(-p announcer -p cloud-provider -p kubectl-vip) ;;
  # The same features for all programs: dependencies are compiled once, whichever programs are built first.
  *) PACKAGES=(--workspace) ;;
esac
# Cargo would keep its build scripts in target/dist, which `make release` empties and `make release-page` uploads.
# Platforms must not share them either: the COMPILER_PATH of armv7 outdates one, and with it nearly all of arm64.
[[ $PROFILE != dist ]] || export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/lto/$TARGET
# What `kube-vip manifest` names. To cargo an empty variable is another build than none.
[[ -n ${KUBE_VIP_IMAGE:-} ]] || unset KUBE_VIP_IMAGE
[[ -z ${REGISTRY:-} ]] || export KUBE_VIP_IMAGE=$IMAGE_REGISTRY/kube-vip:v$VERSION
packaging/cargo.sh "$PLATFORM" build --locked --profile "$PROFILE" "${PACKAGES[@]}" "${BINARIES[@]}"
# Only since 2.34 can glibc read /etc/hosts and ask DNS servers without modules.
GLIBC=$(getconf GNU_LIBC_VERSION)
printf '%s\n' 'glibc 2.34' "$GLIBC" | sort --version-sort --check=quiet ||
  say "warning: built with $GLIBC, the programs resolve names only on hosts that have the same, and not in images. $WITH_DOCKER"
mkdir -p "$FOLDER"
BUILT=${CARGO_TARGET_DIR:-target}/$TARGET/${PROFILE/#dev/debug} # cargo calls the folder of dev "debug"
for program in "$@"; do install --compare -m 755 "$BUILT/$program" "$FOLDER/"; done
