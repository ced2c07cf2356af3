#!/usr/bin/env bash
# release.sh FOLDER BINARIES...: lays out FOLDER as a release page needs it, from folders with the static binaries of one platform each:
# these binaries, a Debian package for each platform, one image of each program for all platforms (an OCI archive), the charts, the
# manifests, the plugin for krew, the licences, and SHA256SUMS of everything there. Images, charts and manifests name $REGISTRY
# (localhost). Files of other versions go.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# >= 2)) || die "arguments are FOLDER BINARIES..."
FOLDER=$1
shift
HELM=$(tools/program.sh helm)
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT

mkdir -p "$FOLDER"
find "$FOLDER" -mindepth 1 -maxdepth 1 ! -name "*-v${VERSION}[-.]*" -exec rm -r {} +
manifests/print.sh "$IMAGE_REGISTRY" >"$FOLDER/manifests-v$VERSION.yaml"
REQUIRE_ALL=1 packaging/notices.sh >"$FOLDER/NOTICES-v$VERSION.txt"
FORMAT=oci-archive packaging/images.sh "$WORK" "$@" | sed "s#  $WORK.*##"
for binaries in "$@"; do
  packaging/deb.sh "$binaries" "$FOLDER" >/dev/null
  for program in "${PROGRAMS[@]}"; do
    platform=$(platform_of "$binaries/$program")
    install -m 755 "$binaries/$program" "$FOLDER/$program-v$VERSION-${platform//\//-}"
  done
done
for program in "${PROGRAMS[@]}"; do
  mv "$WORK/$program.tar" "$FOLDER/$program-v$VERSION.oci.tar"
  cp -r "manifests/charts/$program" "$WORK/"
  sed -i "s#^\( *repository: \)localhost/.*#\1\"$IMAGE_REGISTRY/$program\"#" "$WORK/$program/values.yaml"
  "$HELM" package --destination "$FOLDER" "$WORK/$program" >/dev/null
done
packaging/krew.sh "$FOLDER" "$@"
(cd "$FOLDER" && sha256sum -- *"$VERSION"* >SHA256SUMS)
echo "for the release page, in $FOLDER:"
ls "$FOLDER"
