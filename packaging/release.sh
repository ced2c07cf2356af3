#!/usr/bin/env bash
# release.sh BINARIES FOLDER: lays out FOLDER as a release page needs it: static binaries and images (OCI archives), named by version and
# platform, and SHA256SUMS of everything there. Several platforms may follow each other; files of other versions are removed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source-path=SCRIPTDIR source=bed/common.sh
. tests/bed/common.sh

(($# == 2)) || die "release.sh BINARIES FOLDER"
BINARIES=$1 FOLDER=$2
PROGRAMS=(kube-vip kube-vip-cloud-provider)
VERSION=v$(cargo pkgid --package announcer | sed 's/.*[@#]//')

mkdir -p "$FOLDER"
find "$FOLDER" -mindepth 1 -maxdepth 1 ! -name "*-${VERSION}[-.]*" -exec rm -r {} +
WORK=$FOLDER/.images
trap 'rm -rf "$WORK"' EXIT
tests/images.sh "$BINARIES" "$WORK" oci-archive
for program in "${PROGRAMS[@]}"; do
  platform=$(platform_of "$BINARIES/$program")
  name=$program-$VERSION-${platform//\//-}
  install -m 755 "$BINARIES/$program" "$FOLDER/$name"
  mv "$WORK/$program.tar" "$FOLDER/$name.oci.tar"
done
(cd "$FOLDER" && sha256sum -- *-"$VERSION"* >SHA256SUMS)
echo "for the release page, in $FOLDER:"
ls "$FOLDER"
