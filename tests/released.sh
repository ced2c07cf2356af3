#!/usr/bin/env bash
# released.sh VERSION: prints a folder with what was released as VERSION: the programs kube-vip and kube-vip-cloud-provider, and their
# images as docker-archives, kube-vip.tar and kube-vip-cloud-provider.tar.
#
# The images are taken from a folder with released images (the same names with .tar.xz) where there is one: $KUBE_VIP_RELEASED, else
# shared/released/COMMIT beside this repository. Where there is none they are built from the commit, once: minutes. What is printed is
# kept in $KUBE_VIP_RELEASED_CACHE (default ~/.cache/kube-vip-released).
set -euo pipefail
REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
CACHE=${KUBE_VIP_RELEASED_CACHE:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/kube-vip-released}
PROGRAMS=(kube-vip kube-vip-cloud-provider)

# The commits that versions were released from.
case ${1:-} in
  0.1.0) COMMIT=152c5d9 ;;
  0.2.0) COMMIT=3012ec5 ;;
  *)
    echo "released.sh: no version \"${1:-}\" was released" >&2
    exit 2
    ;;
esac

# build FOLDER: the images of the commit, as it makes them itself.
build() {
  local source=$1/source
  echo "released.sh: building $COMMIT; this takes minutes" >&2
  mkdir "$source"
  git -C "$REPOSITORY" archive "$COMMIT" | tar -x -C "$source"
  env -u CARGO_TARGET_DIR -u RUSTC_BOOTSTRAP make --no-print-directory -C "$source" images >&2
  mv "$source"/target/images/*.tar "$1"
  rm -rf "$source"
}

mkdir -p "$CACHE"
exec 9>"$CACHE/lock"
flock 9 # one builds, the others wait
if [[ ! -e $CACHE/$COMMIT ]]; then
  NEW=$CACHE/.$COMMIT
  rm -rf "$NEW"
  mkdir "$NEW"
  FOLDER=${KUBE_VIP_RELEASED:-$REPOSITORY/../shared/released/$COMMIT}
  if [[ -n ${KUBE_VIP_RELEASED:-} || -d $FOLDER ]]; then
    for program in "${PROGRAMS[@]}"; do xz --decompress --stdout "$FOLDER/$program.tar.xz" >"$NEW/$program.tar"; done
  else
    build "$NEW"
  fi
  for program in "${PROGRAMS[@]}"; do
    # a layer is an archive in the archive
    tar -xOf "$NEW/$program.tar" --wildcards '*.tar' | tar -x -C "$NEW" "$program"
  done
  mv "$NEW" "$CACHE/$COMMIT"
fi
echo "$CACHE/$COMMIT"
