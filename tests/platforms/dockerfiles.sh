#!/usr/bin/env bash
# dockerfiles.sh [PLATFORM...]: builds the Dockerfiles from source with buildah, for this machine and for linux/arm64, and runs the programs
# that they give. Needs root.
#
# With RUST_IMAGE=docker.io/library/rust:1.95-bookworm that image is pulled. Without it no registry is asked: the base is an image made
# here, into which this machine's compilers are mounted, and target/ as a cache. That leaves out what toolchain.sh installs in the real one.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. packaging/common.sh
. tools/packages.sh
PATH=$(tests/setup.sh path):$PATH

(($# > 0)) || set -- native linux/arm64
BED_DEMO=1 tests/bed/bed.sh need
type -P qemu-aarch64-static qemu-arm-static >/dev/null || install_debs qemu-user-static
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
# It keeps the cache mounts in TMPDIR.
own_buildah() { TMPDIR=$WORK buildah --root "$WORK/storage" --runroot "$WORK/run" --storage-driver vfs "$@"; }

MOUNTS=()
make_stand_in() {
  local container root path cargo_home=${CARGO_HOME:-$HOME/.cargo} rustup_home=${RUSTUP_HOME:-$HOME/.rustup}
  container=$(own_buildah from scratch)
  root=$(own_buildah mount "$container")
  cp -d /bin /lib* /sbin "$root/" # links into /usr
  install -D -m 644 -t "$root/etc/ssl/certs" /etc/ssl/certs/ca-certificates.crt
  install -m 644 -t "$root/etc" /etc/os-release
  install -d -m 1777 "$root/tmp"
  mkdir -p target "$TOOLS"
  for path in /usr /etc/alternatives "$cargo_home" "$rustup_home" "$TOOLS" "$PWD/target"; do MOUNTS+=(--volume "$path:$path"); done
  own_buildah config --env "PATH=$cargo_home/bin:/usr/bin" --env "CARGO_HOME=$cargo_home" --env "RUSTUP_HOME=$rustup_home" \
    --env "KUBE_VIP_TOOLS=$TOOLS" --env "CARGO_TARGET_DIR=$PWD/target" --env CARGO_NET_OFFLINE=true "$container"
  RUST_IMAGE=localhost/rust-of-this-machine
  own_buildah commit --quiet --rm "$container" "$RUST_IMAGE" >/dev/null
}

# build_dockerfile FILE OPTION...: for PLATFORM.
build_dockerfile() {
  # With runc: for a chroot buildah starts itself without variables, and an unpacked one then misses its libraries.
  own_buildah build --isolation oci --network host --platform "$PLATFORM" --build-arg "RUST_IMAGE=$RUST_IMAGE" "${MOUNTS[@]}" \
    --build-arg "BUILDPLATFORM=$BUILD_PLATFORM" --file "$@" .
}

# check_program FILE: it has to run on PLATFORM, without any library.
check_program() {
  local program=${1##*/} emulator=()
  [[ $(rustc --print host-tuple) == "$TARGET" ]] || emulator=("qemu-${GNU%%-*}-static")
  is_static "$1" || die "$program is no static binary"
  [[ $(platform_of "$1") == "$PLATFORM" ]] || die "$program is not for $PLATFORM"
  [[ $("${emulator[@]}" "$1" --version) == *"$VERSION"* ]] || die "$program for $PLATFORM does not tell its version"
}

if [[ -z ${RUST_IMAGE:-} ]]; then
  packaging/toolchain.sh "$@"
  cargo fetch --locked
  make_stand_in
fi
choose_platform native
BUILD_PLATFORM=$PLATFORM # buildah 1.28 does not set it in FROM, as BuildKit does
for platform in "$@"; do
  choose_platform "$platform"
  for pair in kube-vip:Dockerfile.announcer kube-vip-cloud-provider:Dockerfile.ccm; do
    program=${pair%:*}
    build_dockerfile "${pair#*:}" --iidfile "$WORK/id"
    described=$(own_buildah inspect --type image --format '{{.OCIv1.Architecture}} {{.OCIv1.Config.Entrypoint}}' "$(<"$WORK/id")")
    [[ $described == "$(cut -d / -f 2 <<<"$PLATFORM") [/$program]" ]] || die "$program for $PLATFORM is described as $described"
    root=$(own_buildah mount "$(own_buildah from --pull-never --platform "$PLATFORM" "$(<"$WORK/id")")")
    files=$(find "$root" -type f -printf '%P\n' | sort | xargs)
    [[ $files == "etc/ssl/certs/ca-certificates.crt $program licenses/NOTICES.txt" ]] || die "the image of $program has $files"
    grep -q '^-------- tokio-.*/LICENSE$' "$root/licenses/NOTICES.txt" || die "the image of $program lacks the licences of crates"
    check_program "$root/$program"
    say "${pair#*:} builds $program for $PLATFORM"
  done
  build_dockerfile Dockerfile.plugin --output "$WORK/plugin"
  check_program "$WORK/plugin/kubectl-vip"
  rm -r "$WORK/plugin"
  say "Dockerfile.plugin builds kubectl-vip for $PLATFORM"
done
