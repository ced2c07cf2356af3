#!/usr/bin/env bash
# sbom.sh FOLDER: writes what each program consists of, as CycloneDX: FOLDER/kube-vip-VERSION.cdx.json and the same for
# kube-vip-cloud-provider and kubectl-vip.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

CYCLONEDX=$(tools/program.sh cargo-cyclonedx)
# It writes beside each manifest, so it gets a copy of the sources.
COPY=$(mktemp -d)
trap 'rm -rf "$COPY"' EXIT
tar --exclude=./target --exclude=./.git -c . | tar -x -C "$COPY"
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH # the same sources have the same SBOM
# One file for all platforms: the programs for amd64 have every dependency that the others have.
"$CYCLONEDX" cyclonedx --quiet --manifest-path "$COPY/Cargo.toml" --format json --spec-version 1.5 --describe binaries \
  --target x86_64-unknown-linux-gnu
mkdir -p "$1"
for program in announcer/kube-vip cloud-provider/kube-vip-cloud-provider kubectl-vip/kubectl-vip; do
  sed "s#file://$COPY#file://#g" "$COPY/${program}_bin.cdx.json" >"$1/${program#*/}-v$VERSION.cdx.json"
done
