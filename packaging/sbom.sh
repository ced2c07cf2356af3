#!/usr/bin/env bash
# sbom.sh FOLDER: writes what each program consists of, as CycloneDX: FOLDER/kube-vip-VERSION.cdx.json and the same for
# kube-vip-cloud-provider.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Built once, outside the checkout; it has little to do, so it is not optimised.
CYCLONEDX=0.5.10
TOOLS=${KUBE_VIP_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/kube-vip-tools}/cargo-cyclonedx-$CYCLONEDX
if [[ ! -x $TOOLS/bin/cargo-cyclonedx ]]; then
  echo "building cargo-cyclonedx $CYCLONEDX, once"
  env -u CARGO_TARGET_DIR cargo install --quiet --debug --locked --version "$CYCLONEDX" --root "$TOOLS" cargo-cyclonedx
fi

# It writes beside each manifest, so it gets a copy of the sources.
COPY=$(mktemp -d)
trap 'rm -rf "$COPY"' EXIT
tar --exclude=./target --exclude=./.git -c . | tar -x -C "$COPY"
VERSION=v$(cargo pkgid --package announcer | sed 's/.*[@#]//')
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH # the same sources have the same SBOM
# One file for all platforms: the programs for amd64 have every dependency that the others have.
"$TOOLS/bin/cargo-cyclonedx" cyclonedx --quiet --manifest-path "$COPY/Cargo.toml" --format json --spec-version 1.5 --describe binaries \
  --target x86_64-unknown-linux-gnu
mkdir -p "$1"
for program in announcer/kube-vip cloud-provider/kube-vip-cloud-provider; do
  sed "s#file://$COPY#file://#g" "$COPY/${program}_bin.cdx.json" >"$1/${program#*/}-$VERSION.cdx.json"
done
