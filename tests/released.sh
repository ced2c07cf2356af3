#!/usr/bin/env bash
# released.sh VERSION: prints a folder with what was released as VERSION: the programs kube-vip and kube-vip-cloud-provider, and their
# images as docker-archives, kube-vip.tar and kube-vip-cloud-provider.tar. The VERSION "last" is the last one in releases.txt.
#
# The images are taken from $KUBE_VIP_RELEASED/COMMIT (the same names with .tar.xz). Without that variable they are built from the
# commit, once, which takes minutes. What is printed is
# kept in $KUBE_VIP_RELEASED_CACHE (default ~/.cache/kube-vip-released).
#
# Before VERSION, --cached only asks whether it is kept there, and --available whether it can be had without compiling.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../packaging/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../packaging/common.sh"
CACHE=${KUBE_VIP_RELEASED_CACHE:-$USER_CACHE/kube-vip-released}

QUESTION=''
if [[ ${1:-} == --cached || ${1:-} == --available ]]; then
  QUESTION=$1
  shift
fi

# Each line of releases.txt has a version, and the commit that it was released from.
COMMIT=$(awk -v wanted="${1:-}" '$1 == wanted || wanted == "last" { commit = $2 } END { print commit }' "$REPOSITORY/tests/releases.txt")
if [[ -z $COMMIT ]]; then
  echo "released.sh: no version \"${1:-}\" was released" >&2
  exit 2
fi

# build FOLDER: the images of the commit, as it makes them itself, but with little optimisation and so without its limit of their size.
build() {
  local source=$1/source
  git -c safe.directory="$REPOSITORY" -C "$REPOSITORY" cat-file -e "$COMMIT^{commit}" 2>/dev/null ||
    die "commit $COMMIT is not here, as in a source archive or a shallow clone. Use a full clone (git fetch --unshallow)," \
      "or set KUBE_VIP_RELEASED to a folder with $COMMIT/kube-vip.tar.xz and $COMMIT/kube-vip-cloud-provider.tar.xz"
  PATH=$("$REPOSITORY/tests/setup.sh" path):$PATH
  type -P buildah >/dev/null || die 'buildah is missing; run "tests/setup.sh fetch" first'
  echo "released.sh: building $COMMIT; this takes minutes" >&2
  mkdir "$source"
  git -c safe.directory="$REPOSITORY" -C "$REPOSITORY" archive "$COMMIT" | tar -x -C "$source"
  # 0.1.0 and 0.2.0 have the limit in this script.
  [[ ! -e $source/tests/images.sh ]] || sed -i 's/^SMALLER_THAN=.*/SMALLER_THAN=1000000000/' "$source/tests/images.sh"
  sed -i -E 's/opt-level = "[sz]"/opt-level = 1/' "$source/Cargo.toml"
  env -u CARGO_TARGET_DIR -u RUSTC_BOOTSTRAP -u REGISTRY -u KUBE_VIP_IMAGE -u PLATFORM -u MAKEFLAGS \
    CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
    make --no-print-directory -C "$source" images >&2
  mv "$source"/target/images/*.tar "$1"
  [[ ! -e $source/target/release/$PLUGIN ]] || mv "$source/target/release/$PLUGIN" "$1"
  rm -rf "$source"
}

has_archives() {
  local program
  [[ -n ${KUBE_VIP_RELEASED:-} ]] || return 1
  for program in "${PROGRAMS[@]}"; do [[ -r $KUBE_VIP_RELEASED/$COMMIT/$program.tar.xz ]] || return 1; done
}

if [[ -n $QUESTION ]]; then
  [[ -e $CACHE/$COMMIT ]] || { [[ $QUESTION == --available ]] && has_archives; }
  exit
fi

mkdir -p "$CACHE"
exec 9>"$CACHE/lock"
flock 9 # one builds, the others wait
if [[ ! -e $CACHE/$COMMIT ]]; then
  NEW=$CACHE/.$COMMIT
  rm -rf "$NEW"
  mkdir "$NEW"
  if [[ -n ${KUBE_VIP_RELEASED:-} ]]; then
    has_archives || die "$KUBE_VIP_RELEASED/$COMMIT lacks one of ${PROGRAMS[*]/%/.tar.xz}; without KUBE_VIP_RELEASED they are built"
    for program in "${PROGRAMS[@]}"; do xz --decompress --stdout "$KUBE_VIP_RELEASED/$COMMIT/$program.tar.xz" >"$NEW/$program.tar"; done
  else
    build "$NEW"
  fi
  for program in "${PROGRAMS[@]}"; do
    # a layer is an archive in the archive
    tar -xOf "$NEW/$program.tar" --wildcards '*.tar' | tar -x --ignore-zeros -C "$NEW" "$program"
  done
  # No image has the plugin. Only a recording needs it.
  PLUGIN_ARCHIVE=${KUBE_VIP_RELEASED:-/nowhere}/$COMMIT/$PLUGIN.xz
  if [[ -r $PLUGIN_ARCHIVE ]]; then
    xz --decompress --stdout "$PLUGIN_ARCHIVE" >"$NEW/$PLUGIN"
    chmod +x "$NEW/$PLUGIN"
  fi
  mv "$NEW" "$CACHE/$COMMIT"
fi
echo "$CACHE/$COMMIT"
